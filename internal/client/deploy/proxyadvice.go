package deploy

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// In the advice, SERVICE stands for the name of the service.
const (
	traefikPortLabel = "traefik.http.services.SERVICE.loadbalancer.server.port=PORT"
	sharedNetwork    = `Run 'miniswarm network create --driver overlay proxy', and declare it with external: true.
     Add it to the networks of the proxy and of each backend; a service that lists none also needs default.`
	builtInProxy = "\n  Or use the label miniswarm.domain instead of that proxy."

	traefikAdvice = `Traefik sees the labels of containers only on its own node. To route to all nodes:
  1. In the options of Traefik (version 3), replace each providers.docker with providers.swarm.
  2. Give Traefik, or its socket proxy, deploy.placement.constraints: [node.role == manager].
  3. ` + sharedNetwork + `
  4. Move the traefik.* labels of all services to deploy.labels. Change @docker and traefik.docker to swarm there.
  5. Add these to the deploy.labels of each backend, with its own name and container port, unless it has them:
       traefik.swarm.network=proxy
       ` + traefikPortLabel + builtInProxy
	// The list of services lacks a Traefik under Compose, and for a deploy key one in another stack.
	noTraefikAdvice   = "no Traefik service is visible; Traefik would read these labels only on its own node"
	traefikPortAdvice = "Traefik ignores a service without a port label; add " + traefikPortLabel +
		" with its name and container port (tcp or udp instead of http for such a router)"
	localProxyAdvice = ` sees only the containers on its own node. To keep them together:
  1. Give the proxy and each backend the same deploy.placement.constraints: [node.hostname == NODE].
  2. ` + sharedNetwork + builtInProxy
)

var (
	traefikImage   = regexp.MustCompile(`traefik[^/]*$`) // not traefik/whoami
	traefikLabel   = regexp.MustCompile(`(?i)^traefik\.`)
	traefikPort    = regexp.MustCompile(`(?i)^traefik\.(.*\.)?(port|loadbalancer\.server\.url)$`)
	caddyLabel     = regexp.MustCompile(`^caddy(_\d+)?(\.|$)`)
	virtualHost    = regexp.MustCompile(`^VIRTUAL_HOST(_MULTIPORTS)?=.`)
	nodeConstraint = regexp.MustCompile(`^\s*node\.(id|hostname)\s*==`)
)

// adviseOnProxies says what a reverse proxy that watches the Docker socket needs in order to find the stack's services.
func (p *planner) adviseOnProxies() {
	advised := make(map[string]bool)
	for _, spec := range p.specs.Services {
		if enablesTraefik(spec.Labels) && !hasLabel(spec.Labels, traefikPort) {
			p.note(spec, "deploy.labels", traefikPortAdvice) // equal texts share a line
		}
		key, text := backendAdvice(spec)
		if text == traefikAdvice && !p.hasTraefik {
			text = noTraefikAdvice
		}
		if text == "" || advised[text] || runsBesideSocket(spec, p.specs.Services) {
			continue
		}
		advised[text] = true
		if !p.isSingleNode {
			p.note(spec, key, strings.ReplaceAll(text, "SERVICE", spec.Name))
		}
	}
}

func (d *deployment) readProxyFacts(ctx context.Context) {
	for _, spec := range d.declared {
		if _, text := backendAdvice(spec); text != "" {
			nodes, _ := d.env.Client().NodeList(ctx, swarm.NodeListOptions{}) // in doubt, the advice is given
			d.isSingleNode = len(nodes) == 1
			services, _ := d.env.Client().ServiceList(ctx, swarm.ServiceListOptions{})
			d.hasTraefik = slices.ContainsFunc(d.specs.Services, isTraefik) ||
				slices.ContainsFunc(services, func(s swarm.Service) bool { return isTraefik(s.Spec) })
			return
		}
	}
}

// backendAdvice returns the advice for a service that only a proxy on its node finds, and the key that shows this.
func backendAdvice(spec swarm.ServiceSpec) (key, text string) {
	switch c := spec.TaskTemplate.ContainerSpec; {
	case cluster.HasNodeNetworks(c): // it stays on the node of the proxy's network
	case enablesTraefik(c.Labels) && !hasLabel(spec.Labels, traefikLabel):
		return "labels", traefikAdvice
	case hasLabel(c.Labels, caddyLabel) && !hasLabel(spec.Labels, caddyLabel):
		return "labels", "a proxy that reads caddy labels" + localProxyAdvice
	case slices.ContainsFunc(c.Env, virtualHost.MatchString) && !cluster.HasDomain(spec.Labels):
		return "environment", "a proxy that reads VIRTUAL_HOST" + localProxyAdvice
	}
	return "", ""
}

// runsBesideSocket reports whether a service is always on the node of one that mounts the Docker socket.
func runsBesideSocket(spec swarm.ServiceSpec, all []swarm.ServiceSpec) bool {
	group := spec.Labels[cluster.LabelPlacementGroup]
	return slices.ContainsFunc(all, func(other swarm.ServiceSpec) bool {
		sameGroup := group != "" && other.Labels[cluster.LabelPlacementGroup] == group
		sameNode := slices.ContainsFunc(spec.TaskTemplate.Placement.Constraints, func(c string) bool {
			return nodeConstraint.MatchString(c) && slices.Contains(other.TaskTemplate.Placement.Constraints, c)
		})
		hasSocket := slices.ContainsFunc(other.TaskTemplate.ContainerSpec.Mounts, cluster.MountsDockerSocket)
		return hasSocket && (other.Name == spec.Name || sameGroup || sameNode)
	})
}

func isTraefik(spec swarm.ServiceSpec) bool {
	c := spec.TaskTemplate.ContainerSpec
	return c != nil && traefikImage.MatchString(c.Image)
}

func enablesTraefik(labels map[string]string) bool {
	return hasLabel(labels, traefikLabel) && !strings.EqualFold(labels["traefik.enable"], "false")
}

func hasLabel(labels map[string]string, name *regexp.Regexp) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(labels)), name.MatchString)
}
