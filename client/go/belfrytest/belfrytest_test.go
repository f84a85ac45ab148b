package belfrytest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"

	belfry "belfry.example/go"
	"belfry.example/go/belfrytest"
)

type cycle struct{}

func (c *cycle) Error() string   { return "a cycle" }
func (c *cycle) Unwrap() []error { return []error{c, c} }

// aggregate shows its errors only to errors.Is, as those of Kubernetes and go-multierror do.
type aggregate struct{ all []error }

func (a *aggregate) Error() string        { return "several errors" }
func (a *aggregate) Is(target error) bool { return errors.Is(errors.Join(a.all...), target) }

func TestOutcomes(t *testing.T) {
	plain := errors.New("no account")
	for _, one := range []struct {
		cause, err error
		want       belfrytest.Outcome
	}{
		{nil, nil, belfrytest.Succeeded},
		{nil, plain, belfrytest.Failed},
		{nil, context.Canceled, belfrytest.Failed},
		{nil, &cycle{}, belfrytest.Failed},
		{nil, errors.Join(plain, belfry.NoRetry(plain)), belfrytest.FailedForGood},
		{nil, belfry.NotStarted(nil), belfrytest.NotStarted},
		{nil, errors.Join(belfry.NotStarted(plain), plain), belfrytest.Failed},
		{nil, belfry.NotStarted(belfry.ResultUnknown(plain)), belfrytest.Unknown},
		{nil, belfry.Unanswered(plain), belfrytest.Unanswered},
		{nil, &aggregate{[]error{plain, belfry.ResultUnknown(plain)}}, belfrytest.Unknown},
		{nil, &aggregate{[]error{plain, belfry.Unanswered(plain)}}, belfrytest.Unanswered},
		{nil, &aggregate{[]error{plain, belfry.NoRetry(plain)}}, belfrytest.FailedForGood},
		{nil, &aggregate{[]error{belfry.NotStarted(plain)}}, belfrytest.Failed},
		{nil, (*aggregate)(nil), belfrytest.Failed},
		{belfry.ErrTimedOut, nil, belfrytest.Succeeded},
		{belfry.ErrTimedOut, plain, belfrytest.TimedOut},
		{belfry.ErrTimedOut, belfry.ResultUnknown(plain), belfrytest.Unknown},
		{belfry.ErrCancelled, plain, belfrytest.Cancelled},
		{belfry.ErrCancelled, belfry.ResultUnknown(plain), belfrytest.Unknown},
		{belfry.ErrGraceOver, context.Canceled, belfrytest.Failed},
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		if one.cause != nil {
			cancel(one.cause)
		}
		result := belfrytest.Try(ctx, func(context.Context, belfry.Run) error { return one.err }, belfry.Run{})
		cancel(nil)
		if result.Outcome != one.want || result.Err != one.err {
			t.Errorf("%v after %v gives %+v, and not %s", one.err, one.cause, result, one.want)
		}
	}
}

func TestAPanicKeepsItsMarkAndShowsItsStack(t *testing.T) {
	handler := func(context.Context, belfry.Run) error { panic(belfry.ResultUnknown(errors.New("no answer"))) }
	result := belfrytest.Try(t.Context(), handler, belfry.Run{})
	if result.Outcome != belfrytest.Unknown || !strings.Contains(result.Output, "belfrytest_test.go") {
		t.Errorf("the result is %+v", result)
	}
}

func TestAPayloadOfAnotherTypeIsNotRetried(t *testing.T) {
	c := belfry.NewCron("")
	belfry.Typed[int]("count").Register(c, func(context.Context, belfry.Run, int) error { return nil })
	result := belfrytest.Try(t.Context(), c.Handler("count"), belfry.Run{Payload: []byte(`"seven"`)})
	if result.Outcome != belfrytest.FailedForGood || !strings.Contains(result.Message, "no int") {
		t.Errorf("the result is %+v", result)
	}
}

func TestSecretsAreMaskedInEachFormAndAtEachSplit(t *testing.T) {
	const secret = `s3<"crét/ 'word`
	encoded, _ := json.Marshal(secret)
	forms := []string{
		secret, fmt.Sprintf("%q", secret), fmt.Sprintf("%+q", secret), string(encoded), fmt.Sprintf("%q", encoded),
		url.QueryEscape(secret), url.PathEscape(secret), url.UserPassword("anna", secret).String(),
	}
	// A line of 64 KiB is shown before it ends.
	for _, padding := range []int{0, 64<<10 - 5, 64<<10 + 20} {
		for _, form := range forms {
			result := belfrytest.Try(t.Context(), func(ctx context.Context, _ belfry.Run) error {
				belfry.Hide(ctx, "key", "Bearer "+secret+"\n")
				fmt.Fprint(belfry.Output(ctx), strings.Repeat(".", padding))
				for _, one := range []byte(form + strings.Repeat(".", 100)) {
					belfry.Output(ctx).Write([]byte{one})
				}
				belfry.Progress(ctx, form)
				// Without the mask, the limit of a message would cut the secret in two.
				return errors.New(strings.Repeat(".", 1005) + form)
			}, belfry.Run{})
			for _, text := range []string{result.Output, result.Progress, result.Message} {
				if text = strings.Trim(text, "."); strings.Contains(text, "s3") || !strings.Contains(text, "[secret key]") {
					t.Errorf("%s after %d bytes shows as %s", form, padding, text)
				}
			}
		}
	}
}
