package belfry_test

// These tests have clusters with a key, and nodes that die or hang.

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	belfry "belfry.example/go"
	"belfry.example/go/belfryv1"
	"belfry.example/go/internal/rig"
)

func hang(t *testing.T, cluster *rig.Cluster, node int) {
	t.Helper()
	equal(t, "the error of SIGSTOP", cluster.Nodes[node].Process.Signal(syscall.SIGSTOP), nil)
	// On a busy machine, the threads of the node still answer for a moment after the signal.
	_, err := syscall.Wait4(cluster.Nodes[node].Process.Pid, nil, syscall.WUNTRACED, nil)
	equal(t, "the error of the wait for the stop", err, nil)
}

func TestCallsRunsAndWatchesOutliveTheLeader(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*testing.T, *rig.Cluster, int){
		"hangs": hang,
		"dies":  func(_ *testing.T, cluster *rig.Cluster, node int) { rig.Kill(cluster.Nodes[node]) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := rig.Start(t, rig.Options{Nodes: 3, HasKey: true})
			token, leader := belfry.WithToken(cluster.Token("billing")), cluster.Leader()
			// All begin at the leader.
			nodes := belfry.WithEndpoints(cluster.Endpoints[leader], cluster.Endpoints[(leader+1)%3], cluster.Endpoints[(leader+2)%3])
			client, ctx := clientOf(t, nodes, token, quiet), patient(t)
			var mu sync.Mutex
			starts := map[string]int{}
			c := belfry.NewCron("", nodes, token, quiet)
			c.Register("count", func(_ context.Context, run belfry.Run) error {
				mu.Lock()
				defer mu.Unlock()
				starts[run.Schedule]++
				return nil
			})
			stop := serve(t, t.Context(), c)
			watch := rig.Must(belfryv1.NewRunServiceClient(client).WatchRuns(ctx,
				&belfryv1.WatchRunsRequest{Parent: "namespaces/default/schedules/-"}))(t)
			rig.Must(watch.Recv())(t)

			const callers, each = 4, 10
			var calls sync.WaitGroup
			defer calls.Wait()
			for caller := range callers {
				calls.Go(func() {
					for i := range each {
						if caller == 0 && i == 2 {
							fault(t, cluster, leader)
						}
						err := client.Remind(ctx, fmt.Sprint("order-", caller, "-", i), time.Now(), belfry.Target{Handler: "count"})
						equal(t, "the error of Remind", err, nil)
					}
				})
			}
			succeeded := map[string]bool{}
			for len(succeeded) < callers*each {
				for _, run := range rig.Must(watch.Recv())(t).Runs {
					if run.State == belfryv1.Run_SUCCEEDED {
						succeeded[run.Name] = true
					}
				}
			}
			equal(t, "the error of Run", stop(), nil)
			equal(t, "the number of reminders that ran", len(starts), callers*each)
			for schedule, count := range starts {
				equal(t, "the starts of "+schedule, count, 1)
			}
		})
	}
}

func TestTokens(t *testing.T) {
	t.Parallel()
	cluster := rig.Start(t, rig.Options{HasKey: true})
	token := cluster.Token("billing")
	forget := func(options ...belfry.ClientOption) error {
		return clientOf(t, append(options, at(cluster))...).Forget(patient(t), "none")
	}

	// A token names the fingerprint in its second half.
	foreign := belfry.WithToken(token[:34] + strings.Repeat("0", 26))
	contains(t, forget(foreign), "different cluster")
	c := belfry.NewCron("", at(cluster), foreign, quiet)
	c.Register("job", succeed)
	contains(t, c.Run(patient(t)), "different cluster")

	file := cluster.Write("token", "belfry_"+strings.Repeat("0", 26)+token[33:])
	client := clientOf(t, at(cluster), belfry.WithTokenFile(file))
	equal(t, "the code for an unknown token", status.Code(client.Forget(patient(t), "none")), codes.Unauthenticated)
	cluster.Write("token", token+"\n")
	equal(t, "the error with the renewed token", client.Forget(patient(t), "none"), nil)
	passedOn := metadata.AppendToOutgoingContext(patient(t), "authorization", "Bearer of-an-incoming-request")
	equal(t, "the error with a token in the context", client.Forget(passedOn, "none"), nil)

	// A JSON Web Token reaches the node, which does not know its issuer.
	web := belfry.WithToken("eyJhbGciOiJub25lIn0.e30.c2ln")
	for _, ca := range []string{token[34:], cluster.Write("ca.pem", cluster.Do("key", "ca", "cluster.key"))} {
		err := forget(web, belfry.WithCA(ca))
		equal(t, "the code", status.Code(err), codes.Unauthenticated)
		equal(t, "the node has answered", belfry.Reason(err) != "", true)
	}

	for want, options := range map[string][]belfry.ClientOption{
		"never sent to another host": {belfry.WithToken(token), belfry.WithEndpoints("http://belfry.example:7400")},
		"https needs a token":        {belfry.WithEndpoints("https://belfry.example:7400")},
		"write host:port":            {belfry.WithEndpoints("belfry.example")},
		"copy all 60 characters":     {belfry.WithToken(token[:50])},
		"is a token":                 {belfry.WithTokenFile(token)},
		"needs the fingerprint":      {web},
	} {
		_, err := belfry.NewClient(options...)
		contains(t, err, want)
		equal(t, "the error shows the token", strings.Contains(fmt.Sprint(err), token[7:33]), false)
	}
}
