package engineapi

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/https/certificates"
	"github.com/miniswarm/miniswarm/internal/https/rules"
)

// This file serves 'miniswarm domain ls' and the root certificate for private domains, and validates the certificates
// and rules (such as basic auth) that a service's labels name. A grant is the permissions of a deploy key or read-only
// key; an administrator has none.

func listDomains(c Manager, w http.ResponseWriter, r *http.Request) error {
	askNodes, err := httpapi.Bool(r, "ask-nodes")
	if err != nil {
		return err
	}
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	list := api.DomainList{Domains: certificates.List(snap, time.Now())}
	g := caller.Of(r.Context()).Grant
	if askNodes && len(list.Domains) > 0 && (g == nil || g.Read) { // the responses are about all stacks
		ctx, cancel := context.WithTimeout(r.Context(), proxyCheckTimeout)
		defer cancel()
		var asking sync.WaitGroup
		asking.Go(func() { list.Warnings = c.FailingDomains(ctx) })
		problems, _ := c.CheckProxies(ctx)
		asking.Wait()
		for _, p := range problems {
			list.Warnings = append(list.Warnings, strings.Join(p.Nodes, ", ")+" does not serve the domains: "+p.Message)
		}
	}
	if g == nil { // the filtered state that deploy keys and read-only keys see lacks the secrets that rules refer to
		list.Warnings = append(list.Warnings, rules.Closed(snap)...)
		list.Warnings = append(list.Warnings, rules.OpenPaths(snap)...)
	}
	return reply(w, http.StatusOK, list)
}

func showDomainCA(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	ca := snap.Issuer(cluster.OwnIssuerID)
	if ca == nil {
		return apierror.Conflict("the cluster has no CA for private names yet: it makes one when a " +
			"service gets a domain that ends in .internal, .test, .localhost or .home.arpa")
	}
	return reply(w, http.StatusOK, api.DomainRoot{Root: string(ca.Root)})
}

// checkCertificates checks the secrets from which a service takes certificates, and what its rules name. old is nil for
// a new service.
func checkCertificates(snap *cluster.Snapshot, spec swarm.ServiceSpec, old *cluster.Service) ([]string, error) {
	var before map[string]string
	if old != nil {
		before = old.Spec.Labels
	}
	warnings, err := certificates.CheckService(snap, &spec, before, time.Now())
	if err := cmp.Or(err, rules.CheckService(snap, spec.Labels, before)); err != nil {
		return nil, httpapi.InvalidArgumentf("%v", err)
	}
	return warnings, nil
}

// checkPlannedCertificates is checkCertificates for a dry run. It skips a dry run that writes secrets or configs,
// because the request does not have their content.
func checkPlannedCertificates(snap *cluster.Snapshot, req dryrun.Request) error {
	for _, svc := range req.Services {
		if !svc.Rollback && len(req.Secrets)+len(req.Configs) == 0 {
			if _, err := checkCertificates(snap, svc.Spec, snap.Service(svc.ID)); err != nil {
				return err
			}
		}
	}
	return nil
}
