package rig

import (
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
)

var hosts atomic.Uint32

// dieWithParent ends the process even if the test is killed, or panics at its time limit.
func dieWithParent(command *exec.Cmd) {
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}

// nextHost gives each listener a loopback address of its own, so that no other test takes its port before the node does.
func nextHost() string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d", 64|pid>>8&63, pid&255, 1+hosts.Add(1)%254)
}
