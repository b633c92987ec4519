package compose

import (
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// moveServiceLabels gives the service the labels for domains and stores that the file has among those of its
// containers. Users of Compose write them there, and they can mean nothing else.
func (c *converter) moveServiceLabels(ofService, ofContainers map[string]string) {
	others := []string{settings.Domain.Label, settings.DomainCertificate.Label, settings.Store.Label}
	for _, label := range append(cluster.DomainRuleLabels(), others...) {
		value, misplaced := ofContainers[label]
		if !misplaced {
			continue
		}
		if other, twice := ofService[label]; twice && other != value {
			c.fail(c.at("labels"), "%s has a different value under deploy.labels: remove one of the two", label)
		}
		ofService[label] = value
		delete(ofContainers, label)
	}
}
