package api

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// The routes that a waiting command polls to learn whether a service's rollout, or a release (one deployment of a
// stack), has succeeded. With patient=true, which a command with --timeout sends, only final failures count.
const (
	// Rollouts takes service (an ID, repeated), and since, patient and rollback as in outcome.Options.
	Rollouts Route = "GET /miniswarm/rollouts" // map[string]outcome.Result
	// StackOutcome takes patient.
	StackOutcome Route = "GET /miniswarm/stacks/{id}/releases/{release}" // ReleaseOutcome
)

// ServiceVersions has the services that run several versions, by id.
const ServiceVersions Route = "GET /miniswarm/services/versions" // map[string][]cluster.ServiceVersion

// ReleaseOutcome is the state of a release whose services are all stored.
type ReleaseOutcome struct {
	// State is rolling out, succeeded, failed or superseded.
	State cluster.ReleaseState
	// Reason says why it has failed, or what it waits for.
	Reason string `json:",omitempty"`
	// ServiceID is set if the reason is a service, and Broken if it is domains that have become worse.
	ServiceID string           `json:",omitempty"`
	Broken    []DomainResponse `json:",omitempty"`
	// Failing has the domains that are down or return 400, without failing the release.
	Failing []DomainResponse `json:",omitempty"`
	// Deadline is when the wait for the domains in Reason ends at the latest.
	Deadline time.Time `json:",omitzero"`
	// Open has the domains that need more probes, or after a failure those that may recover.
	Open []OpenDomain `json:"-"`
	// Unchecked is set if a domain could not be probed.
	Unchecked bool `json:",omitempty"`
	// Warnings are about domains that are broken without failing the release. Notes say what was not checked.
	Warnings, Notes []string `json:",omitempty"`
	// Table describes the stack's services once the release has succeeded.
	Table []ServiceRow `json:",omitempty"`
}

// OpenDomain is a domain that is still being probed, with the HTTP status that it must match.
type OpenDomain struct {
	cluster.Domain
	Expected int
}

// String says what visitors get.
func (a DomainResponse) String() string {
	site := strings.Replace(a.URL, "//*.", "//"+domain.ProbeHost("*."), 1)
	if a.Restricted {
		site += ", behind its access restriction,"
	}
	return site + " returns " + cmp.Or(a.Result, statusText(a.Status))
}

// Comparison says what visitors get, and what they got with the last good release.
func (a DomainResponse) Comparison() string {
	if a.IsPort {
		return a.String() + ", but worked before"
	}
	if a.Expected == 0 {
		return a.String() + ", and has never worked"
	}
	return a.String() + ", but returned " + statusText(a.Expected) + " before"
}

func statusText(status int) string {
	if status <= 0 {
		return "no response"
	}
	return strings.TrimSpace(fmt.Sprint(status, " ", http.StatusText(status)))
}
