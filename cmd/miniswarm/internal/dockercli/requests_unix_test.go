//go:build unix

package dockercli

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/docker/cli/cli/config"
)

// requestsOf runs a "service" command over a fake ssh that records the head of each request and never responds.
func requestsOf(t *testing.T, args ...string) (string, error) {
	dir := t.TempDir()
	for name, content := range map[string]string{
		"ssh":         "#!/bin/sh\n[ \"$2\" = -G ] || sed '/^.$/q' >>\"$0.log\"\nexit 1\n",
		"config.json": `{"HttpHeaders": {"X-Config": "c"}}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	defer config.SetDir(config.Dir())
	config.SetDir(dir)
	nouns := Nouns()
	err := nouns[slices.IndexFunc(nouns, func(n Noun) bool { return n.Name == "service" })].Run(t.Context(), Env{
		Stdin: io.NopCloser(strings.NewReader("")), Stdout: io.Discard, Stderr: io.Discard, Host: "ssh://vm1.test/s",
	}, args)
	sent, _ := os.ReadFile(filepath.Join(dir, "ssh.log"))
	return string(sent), err
}

func TestCustomHeadersAreSentOverSSH(t *testing.T) {
	for variable, want := range map[string]string{"": "X-Config: c", `X-A=1," X-B=2,3"`: "X-B: 2,3"} {
		t.Setenv("DOCKER_CUSTOM_HEADERS", variable)
		if sent, err := requestsOf(t, "inspect", "web"); !strings.Contains(sent, want) {
			t.Errorf("%q is missing in %q (%v)", want, sent, err)
		}
	}
}

func TestAnEmptyRestrictionIsRefusedAtCreation(t *testing.T) {
	for line, refused := range map[string]bool{
		"create --domain=x.test --domain-password= image": true,
		"create --domain=x.test --domain-allow= image":    true,
		"create --domain=x.test --domain-redirect= image": false,
		"update --domain-password= web":                   false,
	} {
		_, err := requestsOf(t, strings.Fields(line)...)
		if err == nil || strings.Contains(err.Error(), "would not restrict access") != refused {
			t.Errorf("%s: got %v", line, err)
		}
	}
}
