package docker

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"
)

func TestStaleOptionsOfVolumes(t *testing.T) {
	volumes := []*volume.Volume{{Name: "files", Options: map[string]string{"type": "nfs", "o": "addr=old"}}}
	for want, options := range map[string]map[string]string{
		"":                  {"type": "nfs", "o": "addr=old"},
		"(o)":               {"type": "nfs", "o": "addr=new,password=hidden"},
		"(device, o, type)": {"device": "/srv"},
	} {
		o := &mount.VolumeOptions{DriverConfig: &mount.Driver{Options: options}}
		got := strings.Join(staleOptions([]mount.Mount{
			{Type: mount.TypeVolume, Source: "files", VolumeOptions: o},
			{Type: mount.TypeVolume, Source: "files"}, // takes the volume as it is
			{Type: mount.TypeVolume, Source: "new", VolumeOptions: o},
		}, volumes), "\n")
		if !strings.Contains(got, want) || (want == "") != (got == "") || strings.Contains(got, "\n") ||
			strings.Contains(got, "hidden") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
