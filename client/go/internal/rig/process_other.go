//go:build !linux

package rig

import (
	"net"
	"os/exec"
	"testing"
)

// dieWithParent does nothing, because only Linux can end a process with its parent.
func dieWithParent(*exec.Cmd) {}

// reserveAddresses only finds free ports, because only Linux lets a server bind beside a socket that holds its port.
func reserveAddresses(t testing.TB, count int) []string {
	var addresses []string
	for range count {
		listener := Must(net.Listen("tcp", "127.0.0.1:0"))(t)
		defer listener.Close()
		addresses = append(addresses, listener.Addr().String())
	}
	return addresses
}
