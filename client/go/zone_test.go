package belfry

import (
	"cmp"
	"os"
	"testing"
	"time"
)

func TestZonesGoByTheirIANANames(t *testing.T) {
	data, err := os.ReadFile("/usr/share/zoneinfo/Asia/Kathmandu")
	if err != nil {
		t.Fatal(err)
	}
	named := func(name string) *time.Location {
		location, err := time.LoadLocationFromTZData(name, data)
		if err != nil {
			t.Fatal(err)
		}
		return location
	}
	for location, want := range map[*time.Location]string{
		time.UTC:                "UTC",
		named("Asia/Kathmandu"): "Asia/Kathmandu",
		// Go names the local zone so if TZ has a path.
		named("/usr/share/zoneinfo/Asia/Kathmandu"): "Asia/Kathmandu",
		// A file that is copied to /etc/localtime has no name, and this one is not that of the machine.
		time.FixedZone("Local", 1234): "an error",
		named("/etc/mounted"):         "an error",
		named("Etc/UTC"):              "an error",
		time.FixedZone("CET", 3600):   "an error",
		time.FixedZone("", 0):         "an error",
	} {
		name, err := zoneName(location)
		if cmp.Or(name, "an error") != want || (name == "") != (err != nil) {
			t.Errorf("the zone %q gives %q and %v, and not %s", location, name, err, want)
		}
	}
}
