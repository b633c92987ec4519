package ui

import (
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster/template"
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
		"github.com/miniswarm/miniswarm/agent", "github.com/miniswarm/miniswarm/internal/api/daemonclient",
	} {
		if strings.Contains("\n"+string(out), "\n"+forbidden) {
			t.Errorf("the site imports %s: use it only in files with the build constraint !js", forbidden)
		}
	}
}

// On the site, templates find no methods; packaging/site/compiler.go says why.
func TestTemplatesNeedNoMethods(t *testing.T) {
	var check func(reflect.Type)
	check = func(of reflect.Type) {
		if of.NumMethod() > 0 {
			t.Errorf("templates can call methods of %v in the binary, but not on the site", of)
		}
		if of.Kind() == reflect.Struct {
			for field := range of.Fields() {
				check(field.Type)
			}
		}
	}
	check(reflect.TypeFor[template.Context]())
}
