package dockercli

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

func TestTheTableOfDomainsShowsOtherScripts(t *testing.T) {
	var out strings.Builder
	err := printDomains(&out, []api.Domain{{Name: "xn--bcher-kva.test"}}, domainFormat)
	if got := out.String(); err != nil || !strings.HasPrefix(got, "NAME ") ||
		!strings.Contains(got, "\nxn--bcher-kva.test (bücher.test) ") {
		t.Error(got, err)
	}
}

func TestTheLogsExplainBadResponses(t *testing.T) {
	var out strings.Builder
	status := swarm.UpdateStatus{State: swarm.UpdateStatePaused, Message: statuscode.ErrorRateExceeded.Text("all fail")}
	if printPausedUpdate(&out, swarm.Service{UpdateStatus: &status}); !strings.Contains(out.String(), "service logs") {
		t.Error(out.String())
	}
}
