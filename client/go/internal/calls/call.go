package calls

import (
	"crypto/rand"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"belfry.example/go/belfryv1"
)

// call is a request that is ready for all its tries.
type call struct {
	request  proto.Message
	isChange bool
	// isRepeatable is true if a second try after a lost answer does no harm.
	isRepeatable bool
}

// prepare gives a copy of a change its request ids. The caller's message stays as it is, so it can be used again.
func prepare(method string, given any) (call, error) {
	request, err := messageOf(given)
	if err != nil {
		return call{}, err
	}
	name := protoreflect.FullName(strings.ReplaceAll(strings.TrimPrefix(method, "/"), "/", "."))
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(name)
	descriptor, ok := found.(protoreflect.MethodDescriptor)
	if !ok || descriptor.IsStreamingClient() {
		return call{}, status.Errorf(codes.Unimplemented, "a client cannot call %s", method)
	}
	// gRPC reports a string that is not UTF-8 as an internal error, which would read as a lost answer.
	if _, err := proto.Marshal(request); err != nil || !request.ProtoReflect().IsValid() {
		return call{}, status.Errorf(codes.InvalidArgument, "the request is nil, or has a string that is not UTF-8")
	}
	if !proto.GetExtension(descriptor.Options(), belfryv1.E_Method).(*belfryv1.MethodRule).GetChange() {
		return call{request: request, isRepeatable: true}, nil
	}
	request = proto.Clone(request)
	return call{request: request, isChange: true, isRepeatable: identify(request.ProtoReflect())}, nil
}

// identify fills the empty id of a request, or those of a batch. It returns false if the request has no place for one.
func identify(request protoreflect.Message) bool {
	fields := request.Descriptor().Fields()
	if id := fields.ByName("request_id"); id != nil {
		if !request.Has(id) {
			request.Set(id, protoreflect.ValueOfString(rand.Text()))
		}
		return true
	}
	batch := fields.ByName("requests")
	if batch == nil || !batch.IsList() || batch.Message() == nil {
		return false
	}
	items := request.Get(batch).List()
	for i := range items.Len() {
		if !identify(items.Get(i).Message()) {
			return false
		}
	}
	return true
}
