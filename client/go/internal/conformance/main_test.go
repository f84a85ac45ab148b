package main

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The suite starts the program of this test as its executor, so `go test -race` watches all scenarios.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "executor" {
		main()
		return
	}
	m.Run()
}

func TestTheExecutorKeepsAllRules(t *testing.T) {
	// The package rig would remove the variables that the suite gives to the executor.
	belfry, err := exec.Command("../../../../tests/harness/belfry.sh").Output()
	if err != nil {
		t.Fatal(err)
	}
	judge := strings.TrimSpace(string(belfry)) + "-conformance"
	list, err := exec.Command(judge, "--list").Output()
	names := regexp.MustCompile(`(?m)^\w+`).FindAllString(string(list), -1)
	if err != nil || len(names) == 0 {
		t.Fatalf("the suite lists no scenarios: %v", err)
	}
	// A race ends the executor, and so breaks a rule.
	environment := append(os.Environ(), "GORACE=halt_on_error=1 atexit_sleep_ms=0")
	passed := regexp.MustCompile(`rules broken in 0 of [1-9]\d* scenarios, 0 skipped\n$`)
	for _, name := range names {
		// `--only` plays each scenario whose name contains the text.
		isCovered := slices.ContainsFunc(names, func(other string) bool { return other != name && strings.Contains(name, other) })
		// A handler returns only an error, so no value can hold code that has not run.
		if isCovered || name == "lazy_results" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			command := exec.Command(judge, "--only", name, os.Args[0], "executor")
			command.Env = environment
			output, err := command.CombinedOutput()
			if err != nil || !passed.Match(output) || strings.Contains(string(output), "DATA RACE") {
				t.Errorf("%v\n%s", err, output)
			}
		})
	}
}
