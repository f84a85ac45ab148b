// Ask answers a question of tests/sdks/clients/test_answers.py with the Go SDK: ask ENDPOINT QUESTION NAME.
// With the one argument "serve", it is the service of test_services.py.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"path"
	"time"

	belfry "belfry.example/go"
	"belfry.example/go/belfryv1"
)

const pause = 200 * time.Millisecond

var questions = map[string]func(context.Context, *belfry.Client, string) (string, error){
	"repeat": repeat, "trigger": trigger, "extra": extra, "report": report,
}

func main() {
	if len(os.Args) == 2 && os.Args[1] == "serve" {
		if err := serve(); err != nil {
			log.Fatal(err)
		}
		return
	}
	if len(os.Args) != 4 || questions[os.Args[2]] == nil {
		log.Fatal("usage: ask ENDPOINT repeat|trigger|extra|report NAME")
	}
	client, err := belfry.NewClient(belfry.WithEndpoints(os.Args[1]))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	answer, err := questions[os.Args[2]](ctx, client, os.Args[3])
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(answer)
}

func repeat(ctx context.Context, client *belfry.Client, name string) (string, error) {
	request := &belfryv1.RepeatRunRequest{Name: name, Reason: "check", UnlessServed: true, UnlessUnknown: true}
	_, err := belfryv1.NewRunServiceClient(client).RepeatRun(ctx, request)
	if err != nil && belfry.Reason(err) != "" {
		return belfry.Reason(err), nil
	}
	return "REPEATED", err
}

func trigger(ctx context.Context, client *belfry.Client, name string) (string, error) {
	first, err := client.Trigger(ctx, path.Base(name), nil)
	if err != nil {
		return "", err
	}
	answer := "SUCCEEDED"
	for open := first.GetItemRuns(); len(open) > 0; {
		run, err := belfryv1.NewRunServiceClient(client).GetRun(ctx, &belfryv1.GetRunRequest{Name: open[0]})
		if err != nil {
			return "", err
		}
		if run.GetState() == belfryv1.Run_DUE || run.GetState() == belfryv1.Run_RUNNING {
			time.Sleep(pause)
			continue
		}
		if run.GetState() != belfryv1.Run_SUCCEEDED {
			answer = "FAILED"
		}
		open = open[1:]
	}
	return answer, nil
}

func extra(ctx context.Context, client *belfry.Client, name string) (string, error) {
	run, err := client.Trigger(ctx, path.Base(name), nil, belfry.ExtraRun(), belfry.IgnoreFreeze())
	return run.GetTrigger().String(), err
}

func report(ctx context.Context, client *belfry.Client, name string) (string, error) {
	request := &belfryv1.ReportRunsRequest{Parent: name, Summarize: true}
	for {
		page, err := belfryv1.NewRunServiceClient(client).ReportRuns(ctx, request)
		if err != nil {
			return "", err
		}
		if page.GetVerdict() != belfryv1.ReportRunsResponse_INCOMPLETE {
			return fmt.Sprintf("%d,%s", page.GetSchedules()[0].GetDiscrepancyCount(), page.GetVerdict()), nil
		}
		time.Sleep(pause)
	}
}
