// The other files below this folder are the examples of the release with feature level 9. Never edit them.
package belfry_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"belfry.example/go/internal/rig"
)

func TestTheServiceDoesItsWorkAndEndsAtSIGTERM(t *testing.T) {
	cluster := rig.Start(t, rig.Options{})
	program, log := filepath.Join(cluster.Folder, "billing"), filepath.Join(cluster.Folder, "billing.log")
	if output, err := exec.Command("go", "build", "-o", program, "./billing").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	witness := cluster.Write("witness", "")
	service := exec.Command(program)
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

func TestTheClientMakesItsSchedules(t *testing.T) {
	cluster := rig.Start(t, rig.Options{})
	t.Setenv("BELFRY_ENDPOINT", cluster.Endpoints[0])
	ExampleClient()
	for name, text := range map[string]string{"trial-4711": "2098-12-31T09:00:00Z", "weekly-4711": "not confirmed"} {
		if schedule := cluster.Do("schedule", "get", name, "-o", "json"); !strings.Contains(schedule, text) {
			t.Errorf("%s lacks %q: %s", name, text, schedule)
		}
	}
}
