//go:build !linux

package rig

import "os/exec"

// dieWithParent does nothing, because only Linux can end a process with its parent.
func dieWithParent(*exec.Cmd) {}

func nextHost() string { return "127.0.0.1" }
