package main

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
)

func TestLeavingNamesTheVolumesInUse(t *testing.T) {
	db := container.Summary{Labels: map[string]string{labelServiceName: "db"}, Mounts: []container.MountPoint{
		{Type: "volume", Driver: "local", Name: strings.Repeat("a1", 32)}, {Type: "bind", Source: "/etc"},
	}}
	if got := volumesLeftBehind([]container.Summary{db}); got != "" {
		t.Errorf("without a named volume: %q", got)
	}
	db.Mounts = append(db.Mounts, container.MountPoint{Type: "volume", Driver: "local", Name: "data"})
	if got := volumesLeftBehind([]container.Summary{db, db}); strings.Count(got, "data, used by db") != 1 {
		t.Errorf("got %q", got)
	}
}
