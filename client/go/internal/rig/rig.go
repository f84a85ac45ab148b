// Package rig starts real nodes for the SDK's tests.
package rig

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// Patience is a limit that only a hang reaches.
const Patience = 90 * time.Second

// Root is the folder of the repository.
var Root = func() string {
	_, file, _, _ := runtime.Caller(0)
	return filepath.Join(file, "../../../../..")
}()

// binary is the program of this checkout, or the one in BELFRY_BINARY.
var binary = sync.OnceValues(func() (string, error) {
	command := exec.Command(filepath.Join(Root, "tests/harness/belfry.sh"))
	command.Stderr = os.Stderr
	path, err := command.Output()
	return strings.TrimSpace(string(path)), err
})

// Settings of the user's own cluster do not reach the tests.
func init() {
	for _, variable := range []string{"ENDPOINT", "NAMESPACE", "KEY_FILE", "TOKEN", "TOKEN_FILE", "CA"} {
		os.Unsetenv("BELFRY_" + variable)
	}
}

// Binary returns the path of `belfry`.
func Binary(t testing.TB) string {
	t.Helper()
	return Must(binary())(t)
}

// Must returns a function that gives the value, or fails a test with the error.
func Must[T any](value T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

// Until waits until something is so.
func Until(t testing.TB, what string, isSo func() bool) {
	t.Helper()
	for deadline := time.Now().Add(Patience); !isSo(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("it never came true that %s", what)
		}
	}
}

// Receive waits for the next value of a channel.
func Receive[T any](t testing.TB, channel <-chan T) T {
	t.Helper()
	select {
	case value := <-channel:
		return value
	case <-time.After(Patience):
		t.Fatal("the channel gave no value")
		panic("unreachable")
	}
}

// Spawn starts a process that ends with the test. Its output goes to a file.
func Spawn(t testing.TB, command *exec.Cmd, log string) {
	t.Helper()
	file := Must(os.OpenFile(log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o666))(t)
	defer file.Close()
	command.Stdout, command.Stderr = file, file
	dieWithParent(command)
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { Kill(command) })
}

// Kill ends a process, if it has not ended.
func Kill(command *exec.Cmd) {
	_ = command.Process.Kill()
	_ = command.Wait()
}

// Options describe a cluster.
type Options struct {
	// Nodes is 1 if it is not set.
	Nodes  int
	HasKey bool
	// Settings is more text for the configuration.
	Settings string
}

// Cluster ends with its test. Its nodes are numbered from 0.
type Cluster struct {
	Endpoints []string
	Nodes     []*exec.Cmd
	Folder    string
	t         testing.TB
	hasKey    bool
}

// Start returns a cluster that has a leader.
func Start(t testing.TB, options Options) *Cluster {
	t.Helper()
	size := max(1, options.Nodes)
	c := &Cluster{Folder: t.TempDir(), t: t, hasKey: options.HasKey}
	addresses := reserveAddresses(t, 3*size)
	c.Endpoints = addresses[:size:size]
	config := "[cluster]\nbootstrap = true\nmembers = [\n"
	for i := range size {
		config += fmt.Sprintf("{ id = %d, api = %q, peer = %q },\n", i+1, addresses[i], addresses[size+i])
	}
	config += "]\n"
	if c.hasKey {
		config += "[security]\nkey_file = \"cluster.key\"\n"
		Must(c.command("key", "new", "cluster.key").Output())(t)
	}
	c.Write("cluster.toml", config+options.Settings)
	for i := range size {
		node := c.command("node", "--config=cluster.toml", fmt.Sprint("--id=", i+1), fmt.Sprint("--data=", i+1), "--set=listen.web=",
			"--set=listen.api="+addresses[i], "--set=listen.peer="+addresses[size+i], "--set=listen.admin="+addresses[2*size+i])
		Spawn(t, node, filepath.Join(c.Folder, fmt.Sprint(i+1, ".log")))
		c.Nodes = append(c.Nodes, node)
	}
	c.Do("schedule", "list")
	return c
}

// Do returns the output of a command, once the cluster can carry it out.
func (c *Cluster) Do(words ...string) string {
	c.t.Helper()
	words = append([]string{"--endpoint", strings.Join(c.Endpoints, ",")}, words...)
	if c.hasKey {
		words = append([]string{"--key-file", "cluster.key"}, words...)
	}
	for deadline := time.Now().Add(Patience); ; time.Sleep(100 * time.Millisecond) {
		var errors strings.Builder
		command := c.command(words...)
		command.Stderr = &errors
		output, err := command.Output()
		if err == nil {
			return strings.TrimSpace(string(output))
		}
		if command.ProcessState.ExitCode() == 2 || time.Now().After(deadline) {
			c.t.Fatalf("belfry %s: %v: %s", strings.Join(words, " "), err, errors.String())
		}
	}
}

// Token returns a new token of an account that may do all that a service does.
func (c *Cluster) Token(account string) string {
	c.t.Helper()
	c.Do("account", "set", account, "--edit", "default", "--execute", "default")
	return c.Do("account", "token", account)
}

// Leader returns the number of the leader.
func (c *Cluster) Leader() int {
	c.t.Helper()
	var match []string
	Until(c.t, "a node knows the leader", func() bool {
		match = regexp.MustCompile(`"leader_id": ?([1-9])`).FindStringSubmatch(c.Do("cluster", "status", "-o", "json"))
		return match != nil
	})
	return Must(strconv.Atoi(match[1]))(c.t) - 1
}

// Write replaces a file in the cluster's folder at one stroke, and returns its path.
func (c *Cluster) Write(name, text string) string {
	c.t.Helper()
	path := filepath.Join(c.Folder, name)
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
	return Must(path, os.Rename(path+".new", path))(c.t)
}

func (c *Cluster) command(words ...string) *exec.Cmd {
	command := exec.Command(Binary(c.t), words...)
	command.Dir = c.Folder
	return command
}
