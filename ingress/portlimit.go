package ingress

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/openfiles"
)

// PortLimitError says that ports of a service stay closed, because the daemon lacks file descriptors for them.
type PortLimitError struct {
	ServiceID string

	name          string
	closed, total int
	limit         openfiles.Limit
}

func (e *PortLimitError) Error() string {
	return fmt.Sprintf("%d of the %d published ports of service %s are closed, because this node can hold %d ports "+
		"with its limit of %d open files", e.closed, e.total, e.name, e.limit.Ports(), e.limit)
}

// withinLimit returns the ports that a daemon can hold, and an error for each service that loses some. The managers
// refuse more, but an older release may have stored them, or this node may have joined later. The service with the most
// ports loses its highest ones first, so that one large range does not close other services.
func withinLimit(published []plan.PublishedPort, limit openfiles.Limit) ([]plan.PublishedPort, error) {
	if len(published) <= limit.Ports() {
		return published, nil
	}
	total := map[string]int{}
	for _, p := range published {
		total[p.ServiceID]++
	}
	sorted := slices.SortedStableFunc(slices.Values(published), func(a, b plan.PublishedPort) int {
		return cmp.Or(cmp.Compare(total[a.ServiceID], total[b.ServiceID]), cmp.Compare(a.ServiceID, b.ServiceID),
			cmp.Compare(a.Published, b.Published))
	})
	var errs []error
	var last *PortLimitError
	for _, p := range sorted[limit.Ports():] {
		if last == nil || last.ServiceID != p.ServiceID {
			last = &PortLimitError{ServiceID: p.ServiceID, name: p.Name, total: total[p.ServiceID], limit: limit}
			errs = append(errs, last)
		}
		last.closed++
	}
	return sorted[:limit.Ports()], errors.Join(errs...)
}
