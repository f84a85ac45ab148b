package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestGeneratedCodeIsCurrent(t *testing.T) {
	const fix = "run `go generate` in client/go"
	wanted, err := generate()
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range wanted {
		if found, _ := os.ReadFile(filepath.Join(generated, name)); string(found) != text {
			t.Errorf("belfryv1/%s is out of date: %s", name, fix)
		}
	}
	present, err := os.ReadDir(generated)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range present {
		if _, ok := wanted[file.Name()]; !ok {
			t.Errorf("belfryv1/%s has no source: %s", file.Name(), fix)
		}
	}
}
