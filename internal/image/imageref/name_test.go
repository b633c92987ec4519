package imageref

import "testing"

func TestSplit(t *testing.T) {
	for image, want := range map[string][2]string{
		"web":                     {"web", ""},
		"web:1@sha256:0123":       {"web", "1"},
		"host:5000/team/web":      {"host:5000/team/web", ""},
		"docker.io/library/web:1": {"docker.io/library/web", "1"},
		"Web:1":                   {"Web:1", ""},
	} {
		if repository, tag := Split(image); [2]string{repository, tag} != want {
			t.Errorf("Split(%q) = %q, %q, want %q", image, repository, tag, want)
		}
	}
}
