package checkup

import (
	"slices"

	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

// This file keeps the output of 'miniswarm doctor' short in a cluster with many services. A finding is one result of a
// check.

// maxServices is how many services are named for each kind of finding.
const maxServices = 20

// Shortened truncates the findings about services to maxServices, and keeps all other findings.
func Shortened(all []problems.Finding) []problems.Finding {
	var services, others []problems.Finding
	for _, f := range all {
		if f.Check == "services" {
			services = append(services, f)
		} else {
			others = append(others, f)
		}
	}
	return slices.Concat(others, limit(services))
}

// limit shortens a long list of findings of one kind.
func limit(all []problems.Finding) []problems.Finding {
	if len(all) <= maxServices {
		return all
	}
	rest := len(all) - maxServices
	return append(all[:maxServices:maxServices],
		problems.Warn(all[0].Check, "See 'miniswarm service ls'.", "and %s, not listed here",
			humanize.Count(rest, "more service")))
}
