package belfry

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// zoneName returns the IANA name of a location. The cluster has its own tables, and gets only that name.
func zoneName(location *time.Location) (string, error) {
	name := location.String()
	candidates := []string{name}
	if name == "Local" {
		// Go does not say which zone the system has.
		link, _ := os.Readlink("/etc/localtime")
		target, _ := filepath.EvalSymlinks("/etc/localtime")
		debian, _ := os.ReadFile("/etc/timezone")
		candidates = []string{link, target, strings.TrimSpace(string(debian)), "UTC"}
	}
	for _, candidate := range candidates {
		if _, below, ok := strings.Cut(candidate, "zoneinfo/"); ok {
			candidate = strings.TrimPrefix(below, "posix/")
		}
		// A host's zone that is mounted into a container may overwrite the file Etc/UTC, so that file proves nothing.
		if candidate == "Etc/UTC" {
			candidate = "UTC"
		}
		named, err := time.LoadLocation(candidate)
		if err == nil && candidate != "" && candidate != "Local" && haveEqualClocks(location, named) {
			return candidate, nil
		}
	}
	return "", fmt.Errorf("the time zone %q has no IANA name: set TZ to one, such as Europe/Berlin, "+
		"or give WithLocation a zone from time.LoadLocation", name)
}

// haveEqualClocks compares two zones in each month of the next year. A fixed zone may have the name of a real one.
func haveEqualClocks(a, b *time.Location) bool {
	now := time.Now()
	for month := range 12 {
		at := now.AddDate(0, month, 0)
		_, offsetA := at.In(a).Zone()
		_, offsetB := at.In(b).Zone()
		if offsetA != offsetB {
			return false
		}
	}
	return true
}
