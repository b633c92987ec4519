package specs

import (
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file has the warnings, dry-run notes and retry rule for --update-max-error-rate, which fails an update if its
// new replicas' share of failed requests exceeds that of the old ones by more than a limit (see package errorrate).

// errorRateWarnings says why a maximum error rate has no effect.
func errorRateWarnings(spec swarm.ServiceSpec) []string {
	_, set := settings.MaxErrorRateOf(spec.Labels)
	switch _, hasLimit := errorrate.Limit(&spec); {
	case !set || hasLimit:
		return nil
	case !cluster.HasDomain(spec.Labels):
		return []string{"--update-max-error-rate has no effect: only requests to a domain are counted, " +
			"and the service has none (--domain)"}
	}
	return []string{"--update-max-error-rate has no effect with --update-failure-action continue"}
}

// ErrorRateNotes tells the user of a dry run how the update's error rate will be evaluated.
func ErrorRateNotes(spec swarm.ServiceSpec) []string {
	limit, hasLimit := errorrate.Limit(&spec)
	if !hasLimit || !errorrate.IsSet(&spec) {
		return nil
	}
	return []string{fmt.Sprintf("an update watches each new replica for %s, and fails if the error rate is more than %s "+
		"above that of the old ones; a dry run has no requests", errorrate.Watch(&spec), errorrate.Percent(limit))}
}

// repeatsErrorRateFailure reports whether an update requests the same replicas that have just exceeded the error rate
// limit, with the same limit. Resuming it would cost another good replica, or report the bad ones as a success.
func repeatsErrorRateFailure(svc, old *cluster.Service) bool {
	was, _ := errorrate.Limit(&old.Spec)
	is, hasLimit := errorrate.Limit(&svc.Spec)
	template := func(s *cluster.Service) swarm.ServiceSpec {
		return swarm.ServiceSpec{TaskTemplate: s.Spec.TaskTemplate, EndpointSpec: s.Spec.EndpointSpec}
	}
	return errorrate.Failed(old) && hasLimit && is == was && SameMeaning(template(svc), template(old))
}
