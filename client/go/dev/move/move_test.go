// Package move follows docs/go.md as a reader does: a service outside the checkout moves from robfig/cron to Belfry.
package move

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"belfry.example/go/internal/rig"
)

func TestTheGuideQuotesItsCode(t *testing.T) {
	blocks := regexp.MustCompile("(?s)([^\n]*)\n```(?:go|diff)\n(.*?)```").FindAllStringSubmatch(guide(t)+page(t, "services.md"), -1)
	if len(blocks) == 0 {
		t.Fatal("the guide has no code")
	}
	for _, block := range blocks {
		file := strings.TrimSuffix(strings.TrimPrefix(block[1], "<!-- from "), " -->")
		if text, _ := os.ReadFile(filepath.Join(rig.Root, file)); !strings.Contains(string(text), block[2]) {
			t.Errorf("this block is not in the file %q that stands above it:\n%s", file, block[2])
		}
	}
}

func TestAServiceMovesGoesBackAndReturns(t *testing.T) {
	s := moved(t, rig.Root, rig.Options{})
	if modules := s.shell("go list -m all"); strings.Contains(modules, "robfig") || strings.Contains(modules, "protocompile") {
		t.Errorf("the service needs modules of the SDK's tests:\n%s", modules)
	}
	s.serves("@every 1s")
	// The schedule has the zone of the process.
	if pay := s.cluster.Do("schedule", "get", "pay", "-o", "json"); !strings.Contains(pay, "Asia/Tokyo") {
		t.Errorf("the schedule is %s", pay)
	}

	s.shell("mv billing moved && git apply --reverse move.diff && go mod tidy && go build -o billing")
	s.serves("@every 1s")
	rig.Until(t, "runs wait", func() bool { return s.cluster.Do("run", "list", "pay", "--state", "due", "-o", "name") != "" })
	s.shell(strings.TrimSpace(command(t, "belfry owner delete")) + " --yes")

	// The same release returns. It does both jobs again, and no period of the old timer.
	s.shell("mv moved billing && : > witness")
	returnedAt := time.Now().Unix()
	s.serves("@every 1s")
	for _, one := range s.lines("began") {
		if one.instant < returnedAt {
			t.Errorf("the period %d is paid again after the return at %d", one.instant, returnedAt)
		}
	}
}

func guide(t *testing.T) string { return page(t, "go.md") }

func page(t *testing.T, name string) string {
	return string(rig.Must(os.ReadFile(filepath.Join(rig.Root, "docs", name)))(t))
}

// command returns the guide's block of shell commands that has these words.
func command(t *testing.T, words string) string {
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(guide(t), -1) {
		if strings.Contains(block[1], words) {
			return block[1]
		}
	}
	t.Fatalf("the guide has no command with %q", words)
	return ""
}

type service struct {
	t       *testing.T
	folder  string
	cluster *rig.Cluster
	// environment is that of its processes and commands.
	environment []string
}

// moved builds the service after the guide's steps, with the SDK of a clone.
func moved(t *testing.T, clone string, options rig.Options) *service {
	s := &service{t: t, folder: t.TempDir(), cluster: rig.Start(t, options)}
	tools := t.TempDir()
	if err := os.Symlink(rig.Binary(t), filepath.Join(tools, "belfry")); err != nil {
		t.Fatal(err)
	}
	s.environment = append(os.Environ(), "PATH="+tools+":"+os.Getenv("PATH"), "TZ=Asia/Tokyo",
		"BELFRY_ENDPOINT="+strings.Join(s.cluster.Endpoints, ","), "WITNESS="+filepath.Join(s.folder, "witness"))
	if options.HasKey {
		s.environment = append(s.environment, "BELFRY_TOKEN_FILE="+s.cluster.Write("token", s.cluster.Token("billing")))
	}
	s.shell(fmt.Sprintf("cp %[1]q/service/*.go %[1]q/move.diff . && touch witness", rig.Must(os.Getwd())(t)))
	s.shell("git init --quiet && go mod init billing && go get github.com/robfig/cron/v3@v3.0.1 && git apply move.diff")
	s.shell(s.publish(clone).Replace(command(t, "go mod edit")))
	s.shell("go build -o billing")
	return s
}

// publish commits the SDK of a clone to a repository that stands for a git host. It returns the guide's placeholders.
func (s *service) publish(clone string) *strings.Replacer {
	host := s.t.TempDir()
	config := fmt.Sprintf(`[user]
name = test
email = test@git.example
[url "file://%s/"]
insteadOf = https://git.example/
[protocol]
allow = never
[protocol "file"]
allow = always
`, host)
	// With a fixed date, equal code is one version in Go's caches.
	s.environment = append(s.environment, "GIT_CONFIG_GLOBAL="+s.cluster.Write("gitconfig", config), "GOPRIVATE=git.example",
		"GIT_AUTHOR_DATE=2026-01-01T00:00:00Z", "GIT_COMMITTER_DATE=2026-01-01T00:00:00Z")
	commit := s.shell(fmt.Sprintf(`cd %q && git init --quiet belfry.git && cd belfry.git && mkdir client
		cp -r %q/client/go client && git add . && git commit --quiet -m SDK && git rev-parse HEAD`, host, clone))
	return strings.NewReplacer("HOST", "git.example", "COMMIT", strings.TrimSpace(commit))
}

func (s *service) shell(script string) string {
	s.t.Helper()
	command := exec.Command("bash", "-ec", script)
	command.Dir, command.Env = s.folder, s.environment
	output, err := command.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", script, err, output)
	}
	return string(output)
}

func (s *service) start(paySpec string) *exec.Cmd {
	process := exec.Command(filepath.Join(s.folder, "billing"))
	process.Env = append([]string{"REPORT_SPEC=@every 1s", "PAY_SPEC=" + paySpec}, s.environment...)
	rig.Spawn(s.t, process, filepath.Join(s.folder, "log"))
	return process
}

func (s *service) stop(process *exec.Cmd) {
	s.t.Helper()
	if err := process.Process.Signal(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
	if err := process.Wait(); err != nil {
		s.t.Fatalf("the service has ended with %v:\n%s", err, s.shell("cat log"))
	}
}

// serves starts a process, and stops it once it has done both jobs.
func (s *service) serves(paySpec string) {
	process := s.start(paySpec)
	rig.Until(s.t, "the process has done both jobs", func() bool {
		return s.hasLine("report", process) && s.hasLine("ended", process)
	})
	s.stop(process)
}

// line is a line of the witness file.
type line struct {
	instant int64
	pid     int
}

func (s *service) lines(event string) []line {
	var lines []line
	for text := range strings.Lines(string(rig.Must(os.ReadFile(filepath.Join(s.folder, "witness")))(s.t))) {
		var one line
		if _, err := fmt.Sscanf(text, event+" %d %d\n", &one.instant, &one.pid); err == nil {
			lines = append(lines, one)
		}
	}
	return lines
}

func (s *service) hasLine(event string, process *exec.Cmd) bool {
	for _, one := range s.lines(event) {
		if one.pid == process.Process.Pid {
			return true
		}
	}
	return false
}
