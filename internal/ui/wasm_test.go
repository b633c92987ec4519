package ui

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// The site has a size to keep, and a browser has no sockets or files.
func TestSiteImportsNothingThatOnlyAHostCanUse(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "./internal/engine")
	cmd.Env, cmd.Stderr = append(os.Environ(), "GOOS=js", "GOARCH=wasm"), os.Stderr
	out, err := cmd.Output()
	must(t, err)
	for _, forbidden := range []string{
		"github.com/docker/docker/client", "go.opentelemetry.io/", "google.golang.org/", "go.etcd.io/",
		"github.com/prometheus/", "golang.org/x/crypto/", "html/template", "net/http/httputil",
		"github.com/miniswarm/miniswarm/raftstore", "github.com/miniswarm/miniswarm/manager",
		"github.com/miniswarm/miniswarm/agent", "github.com/miniswarm/miniswarm/internal/client/daemonclient",
	} {
		if strings.Contains("\n"+string(out), "\n"+forbidden) {
			t.Errorf("the site imports %s: use it only in files with the build constraint !js", forbidden)
		}
	}
}
