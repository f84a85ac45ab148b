package calls

// This file finds the fields of a request that older nodes would drop, by the marks of the contract. Such a node carries
// out the rest, so it would read an expression without its dialect.

import (
	"context"
	"fmt"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"belfry.example/go/belfryv1"
	"belfry.example/go/internal/nodes"
)

// oldestLevel is the level of the first released contract.
const oldestLevel = 5

// part is a field that is set, and the feature level that a node needs to act on it.
type part struct {
	name  protoreflect.Name
	level uint32
}

// needs refuses a part that the cluster is too old for. A new leader does so by itself, but the leader may be an old node.
func (c *Caller) needs(ctx context.Context, needed part) error {
	if needed.level <= max(oldestLevel, c.level.Load()) {
		return nil
	}
	cluster := belfryv1.NewClusterServiceClient(c)
	seen, err := cluster.GetClusterStatus(ctx, &belfryv1.GetClusterStatusRequest{})
	if err != nil {
		return err
	}
	if seen.FeatureLevel >= needed.level {
		c.level.Store(seen.FeatureLevel)
		return nil
	}
	// That node may lag. The leader answers this call.
	members, err := cluster.ListMembers(ctx, &belfryv1.ListMembersRequest{})
	if err != nil {
		return err
	}
	level := members.FeatureLevel
	if level < oldestLevel {
		// The cluster is forming, and will have the level of its members.
		level = needed.level
		for _, member := range members.Members {
			if member.FeatureLevel != nil {
				level = min(level, member.GetFeatureLevel())
			}
		}
	}
	if level >= needed.level {
		return nil
	}
	text := fmt.Sprintf("%s needs feature level %d, and the cluster has %d: upgrade all nodes", needed.name, needed.level, level)
	refusal, err := status.New(codes.FailedPrecondition, text).WithDetails(&errdetails.ErrorInfo{Reason: "FEATURE_LEVEL"})
	if err != nil {
		return err
	}
	return nodes.RefusalOf(refusal.Err())
}

// newestPart returns the part of a message that needs the highest level.
func newestPart(message protoreflect.Message) part {
	var newest part
	for field, value := range message.Range {
		rule := proto.GetExtension(field.Options(), belfryv1.E_Field).(*belfryv1.FieldRule)
		if rule.GetOutputOnly() || rule.GetIgnorable() {
			continue
		}
		for _, one := range valuesOf(field, value) {
			found := part{field.Name(), rule.GetLevel()}
			switch one := one.Interface().(type) {
			case protoreflect.Message:
				if inner := newestPart(one); inner.level > found.level {
					found = inner
				}
			case protoreflect.EnumNumber:
				if level, ok := levelOf(field, one); ok {
					found.level = level
				}
			}
			if found.level > newest.level {
				newest = found
			}
		}
	}
	return newest
}

func levelOf(field protoreflect.FieldDescriptor, number protoreflect.EnumNumber) (uint32, bool) {
	if field.IsMap() {
		field = field.MapValue()
	}
	value := field.Enum().Values().ByNumber(number)
	if value == nil || !proto.HasExtension(value.Options(), belfryv1.E_Level) {
		return 0, false
	}
	return proto.GetExtension(value.Options(), belfryv1.E_Level).(uint32), true
}

func valuesOf(field protoreflect.FieldDescriptor, value protoreflect.Value) []protoreflect.Value {
	var values []protoreflect.Value
	switch {
	case field.IsList():
		for i := range value.List().Len() {
			values = append(values, value.List().Get(i))
		}
	case field.IsMap():
		for _, one := range value.Map().Range {
			values = append(values, one)
		}
	default:
		values = append(values, value)
	}
	return values
}
