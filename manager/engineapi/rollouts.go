package engineapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/internal/stack/domaincheck"
	"github.com/miniswarm/miniswarm/internal/stack/releases"
	"github.com/miniswarm/miniswarm/internal/stack/siteprobe"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/servicetable"
)

// The CLI uses these endpoints while waiting for a deployment. They also probe domains for the domain check, which
// compares each domain's HTTP status after a change with its status before.

// confirmed must be called before the snapshot is read, which could otherwise lack a crash that preceded a heartbeat.
func (s *Server) confirmed() outcome.Confirmed {
	own, err := s.cfg.Local.Control()
	if err != nil {
		return nil
	}
	return own.Confirmed()
}

// rollouts responds with the state of the rollouts of the services in the query. It leaves out those that do not exist.
func (s *Server) rollouts(c Manager, w http.ResponseWriter, r *http.Request) error {
	confirmed := s.confirmed()
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	query := r.URL.Query()
	options := outcome.Options{FinalOnly: query.Get("patient") == "true", Rollback: query.Get("rollback") == "true"}
	options.Confirmed = confirmed
	if since := query.Get("since"); since != "" {
		options.Since, err = time.Parse(time.RFC3339Nano, since)
		if err != nil {
			return apierror.BadRequest("invalid value %.40q for since: use a time in RFC 3339 format", since)
		}
	}
	results := make(map[string]outcome.Result)
	for _, id := range query["service"] {
		if svc := snap.Service(id); svc != nil && results[id].State == "" {
			result := releases.Evaluate(snap, svc, options, time.Now())
			if result.State == outcome.Succeeded && domaincheck.IsPending(snap, svc) {
				result.State = outcome.Progressing
			}
			result.Canary = len(svc.CanarySlots)
			results[id] = result
		}
	}
	return reply(w, http.StatusOK, results)
}

// serviceVersions responds with the versions of each service that runs several.
func serviceVersions(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	mixed := map[string][]*cluster.ServiceVersion{}
	for svc := range snap.Services() {
		if versions := snap.Versions(svc); versions != nil {
			mixed[svc.ID] = versions
		}
	}
	return reply(w, http.StatusOK, mixed)
}

// releaseOutcome responds with the state of a release whose command has stored all services.
func (s *Server) releaseOutcome(c Manager, w http.ResponseWriter, r *http.Request) error {
	confirmed := s.confirmed()
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	stack := releases.Of(snap, r.PathValue("id"), time.Now())
	stack.Confirmed = confirmed
	result, decided := stack.StoredOutcome(r.PathValue("release"))
	if !decided {
		s.siteProbes.Advance(r.Context(), c.Dial, snap, stack.NewestID(), stack.WithProbes)
		result = stack.Outcome(r.URL.Query().Get("patient") == "true")
	}
	ctx, cancel := context.WithTimeout(r.Context(), siteprobe.QuickLimit)
	defer cancel()
	domains, before := stack.Domains()
	for i, d := range domains {
		j := slices.IndexFunc(result.Failing, func(a api.DomainResponse) bool { return a.URL == d.URL() })
		// Only for a domain that is new or did not respond, because a plain server may let a handshake time out.
		if result.State == cluster.ReleaseSucceeded && j >= 0 && before[i].Expected == 0 && !d.IsPort() {
			result.Failing[j].ExpectsTLS = siteprobe.ExpectsTLS(ctx, c.Dial, snap, d)
		}
	}
	if result.State == cluster.ReleaseSucceeded {
		result.Table = servicetable.Of(snap, r.PathValue("id"), respondingPorts(r.Context(), c, snap, domains)...)
	}
	return reply(w, http.StatusOK, result)
}

// respondingPorts returns the published ports among the sites that work, but are not in a baseline yet.
func respondingPorts(ctx context.Context, c Manager, snap *cluster.Snapshot, sites []cluster.Domain) []cluster.Domain {
	var responding []cluster.Domain
	ports := slices.DeleteFunc(slices.Clone(sites), func(d cluster.Domain) bool {
		svc := snap.ServiceNamed(d.PortService())
		return !d.IsPort() || svc == nil || readiness.LastGoodStatus(snap, svc, d) != 0
	})
	probe := domain.Probe{Domains: ports, Limit: siteprobe.QuickLimit}
	statuses, _ := siteprobe.Send(ctx, c.Dial, snap, probe) // only domains cause errors
	for i, status := range statuses {
		if !outcome.IsDown(status) {
			responding = append(responding, ports[i])
		}
	}
	return responding
}

// statusesBefore probes the requested stack's domains, and returns their HTTP statuses for [releases.Stack.Before].
func statusesBefore(c Manager, r *http.Request) (map[string]int, error) {
	snap, err := c.Read(r.Context())
	if err != nil {
		return nil, err
	}
	domains, _ := releases.Of(snap, r.PathValue("id"), time.Now()).Domains()
	return siteprobe.Before(r.Context(), c.Dial, snap, domains), nil
}

// statusesAtFailure is [statusesBefore] with a short timeout, so that the CLI's report of a failure does not time out.
func statusesAtFailure(c Manager, r *http.Request) map[string]int {
	ctx, cancel := context.WithTimeout(r.Context(), 2*time.Second)
	defer cancel()
	statuses, _ := statusesBefore(c, r.WithContext(ctx)) // without them, the leader keeps watching the domains
	return statuses
}

// statusesBeforeUpdate probes the domains that an update of the requested service could break, if it needs a new check.
func statusesBeforeUpdate(c Manager, r *http.Request, spec swarm.ServiceSpec, isRollback bool) map[string]int {
	snap, _, _ := c.Stale()
	old := serviceBeforeUpdate(c, r.PathValue("id"))
	if old == nil || old.DomainCheck != nil || isPartOfRelease(r) {
		return nil
	}
	domains, _ := domaincheck.Of(snap, old).Domains()
	if len(domains) == 0 {
		return nil
	}
	spec, _, err := specs.Resolve(snap, spec, c.IDs())
	if err != nil { // the update reports it
		return nil
	}
	if !isRollback && !domaincheck.Changes(old.Spec, spec) && !specs.ResumesWithNewVersion(snap, old, spec) {
		return nil
	}
	return siteprobe.Before(r.Context(), c.Dial, snap, domains)
}

func isPartOfRelease(r *http.Request) bool { return r.Header.Get(api.HeaderRelease) != "" }

// probeStack probes the domains of a stack, and responds with their HTTP statuses.
func probeStack(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	domains, responses := releases.Of(snap, r.PathValue("id"), time.Now()).Domains()
	probe := domain.Probe{Domains: domains, Limit: siteprobe.QuickLimit}
	if r.URL.Query().Get("slow") == "true" {
		probe.Limit = outcome.ProbeTimeout
	}
	statuses, err := siteprobe.Send(r.Context(), c.Dial, snap, probe)
	if err != nil {
		return apierror.Unavailable("%v", err)
	}
	for i, status := range statuses {
		responses[i] = domaincheck.WithStatus(responses[i], status)
	}
	return reply(w, http.StatusOK, responses)
}
