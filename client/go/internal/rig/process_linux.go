package rig

import (
	"fmt"
	"os/exec"
	"syscall"
	"testing"
)

// dieWithParent ends the process even if the test is killed, or panics at its time limit.
func dieWithParent(command *exec.Cmd) {
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}

// reserveAddresses reserves ports for servers until the test ends: see tests/harness/rust/port.rs.
func reserveAddresses(t testing.TB, count int) []string {
	var addresses []string
	for range count {
		holder := Must(syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0))(t)
		t.Cleanup(func() { _ = syscall.Close(holder) })
		if err := syscall.SetsockoptInt(holder, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
			t.Fatal(err)
		}
		if err := syscall.Bind(holder, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
			t.Fatal(err)
		}
		bound := Must(syscall.Getsockname(holder))(t).(*syscall.SockaddrInet4)
		addresses = append(addresses, fmt.Sprintf("127.0.0.1:%d", bound.Port))
	}
	return addresses
}
