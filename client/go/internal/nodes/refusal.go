package nodes

import (
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Refusal is a gRPC status with its google.rpc details.
type Refusal struct {
	// Reason is the cause for programs, such as SCHEDULE_NOT_FOUND.
	Reason string
	// RetryAfter is the wait that the node asks for.
	RetryAfter time.Duration
	status     *status.Status
	text       string
}

// goNames puts the names of this SDK in place of the fields that a refused set mentions.
var goNames = strings.NewReplacer("`formerly`", "`belfry.Formerly`", "in `remove`", "in `belfry.WithRemoved`",
	"into `remove`", "into `belfry.WithRemoved`")

// RefusalOf reads the error of a call. An error without a status has the code Unknown.
func RefusalOf(err error) *Refusal {
	r := &Refusal{status: status.Convert(err)}
	r.text = r.status.Message()
	for _, detail := range r.status.Details() {
		switch detail := detail.(type) {
		case *errdetails.ErrorInfo:
			r.Reason = detail.Reason
		case *errdetails.RetryInfo:
			r.RetryAfter = detail.RetryDelay.AsDuration()
		case *errdetails.BadRequest:
			for _, field := range detail.FieldViolations {
				if !strings.Contains(r.status.Message(), field.Description) {
					r.text += "; " + field.Field + ": " + field.Description
				}
			}
		}
	}
	r.text = goNames.Replace(r.text)
	return r
}

func (r *Refusal) Error() string { return r.text }

// GRPCStatus lets the package status read the refusal.
func (r *Refusal) GRPCStatus() *status.Status { return r.status }

// Code returns the code of the status.
func (r *Refusal) Code() codes.Code { return r.status.Code() }

// IsLeaderless is true if the node has done nothing, because it knows no leader.
func (r *Refusal) IsLeaderless() bool { return r.Reason == "NO_LEADER" || r.Reason == "NOT_LEADER" }
