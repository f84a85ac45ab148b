// Package examples takes the examples of the last release from Git, and runs them with today's SDK.
package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"belfry.example/go/internal/rig"
)

// upgrade is the step of CHANGELOG.md: Handle replaces AddFunc.
const upgrade = `sed -i -E 's/Cron_AddFunc/Cron_Handle/
	s/\.AddFunc\((.*)func\(\) \{ (.*) \}\)/.Handle(\1func(context.Context, belfry.Run) error { \2; return nil })/' example_test.go`

func TestTheServiceOfTheGuideDoesItsWorkAndEndsAtSIGTERM(t *testing.T) {
	cluster := rig.Start(t, rig.Options{})
	folder := inModule(t, cluster, `take client/go/dev/move/service
		take client/go/dev/move move.diff
		git init --quiet
		git apply move.diff
		go build -o billing`)
	witness, log := cluster.Write("witness", ""), filepath.Join(folder, "log")
	service := exec.Command(filepath.Join(folder, "billing"))
	service.Env = append(os.Environ(), "BELFRY_ENDPOINT="+cluster.Endpoints[0], "WITNESS="+witness,
		"TZ=UTC", "REPORT_SPEC=@every 1s", "PAY_SPEC=@every 1s")
	rig.Spawn(t, service, log)
	rig.Until(t, "the service has reported and paid", func() bool {
		lines := string(rig.Must(os.ReadFile(witness))(t))
		return strings.Contains(lines, "report ") && strings.Contains(lines, "ended ")
	})
	if err := service.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := service.Wait(); err != nil {
		t.Fatalf("the service has ended with %v:\n%s", err, rig.Must(os.ReadFile(log))(t))
	}
}

func TestTheExamplesPrintTheirOutputAndTheClientMakesItsSchedules(t *testing.T) {
	cluster := rig.Start(t, rig.Options{})
	// Go only compiles an example without an output.
	inModule(t, cluster, `take client/go example_test.go
		`+upgrade+`
		echo 'package belfry_test; import "testing"; func TestClient(*testing.T) { ExampleClient() }' >client_test.go
		go test -count=1`)
	for name, text := range map[string]string{"trial-4711": "2098-12-31T09:00:00Z", "weekly-4711": "not confirmed"} {
		if schedule := cluster.Do("schedule", "get", name, "-o", "json"); !strings.Contains(schedule, text) {
			t.Errorf("%s lacks %q: %s", name, text, schedule)
		}
	}
}

// inModule runs a script in a new module that uses today's SDK, and returns its folder. `take` fetches files of the release.
func inModule(t *testing.T, cluster *rig.Cluster, script string) string {
	t.Helper()
	command := exec.Command("bash", "-ec", `take() { "$ROOT/tests/harness/releases/examples.sh" . "$@"; }
		cp "$ROOT"/client/go/dev/go.{mod,sum} .
		go mod edit -module billing -replace "belfry.example/go=$ROOT/client/go"
		`+script)
	command.Dir = t.TempDir()
	command.Env = append(os.Environ(), "ROOT="+rig.Root, "BELFRY_ENDPOINT="+cluster.Endpoints[0])
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return command.Dir
}
