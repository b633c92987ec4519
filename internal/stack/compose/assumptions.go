package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
)

// maxScannedFile bounds a mounted file that is searched for container names. Configuration files are smaller.
const maxScannedFile = 256 << 10

// noteAssumptions adds a note, a warning with a file and line, for services that would start but not work, because they
// rely on behavior that only Docker Compose has: static IP addresses, attachable networks or fixed container names. The
// checks are heuristics, so they reject a file only if it uses a static address that nothing will have.
func (s *Stack) noteAssumptions() {
	keys, owners := sortedKeys(s.services), make(map[string]string) // by static address
	for _, key := range keys {
		for network, n := range mapping(s.services[key].raw["networks"]) {
			for _, field := range []string{"ipv4_address", "ipv6_address"} {
				path := strings.Join([]string{"services", key, "networks", network, field}, ".")
				i := slices.IndexFunc(s.Notes, func(n Note) bool { return n.Path == path })
				if i >= 0 && s.networks[network].External {
					s.Notes[i].Text = "applies only if the external network is a node's bridge"
				} else if address, _ := mapping(n)[field].(string); address != "" {
					owners[address] = key
				}
			}
		}
	}
	isSocket := func(v model.ServiceVolumeConfig) bool {
		return cluster.MountsDockerSocket(mount.Mount{Type: mount.Type(v.Type), Source: v.Source})
	}
	for _, key := range keys {
		c := s.services[key]
		if len(owners) > 0 {
			c.refuseStaticAddresses(owners)
		}
		if slices.ContainsFunc(c.Volumes, isSocket) {
			c.noteUnattachableNetworks()
			c.noteContainerNames(keys)
		}
	}
}

// wordsOf returns the names and IPv4 addresses in texts.
func wordsOf(texts ...string) []string {
	return strings.FieldsFunc(strings.Join(texts, " "), func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-", r)
	})
}

func (c *service) refuseStaticAddresses(owners map[string]string) {
	const text = "nothing would answer at %s, because the cluster assigns the address of %s; %s"
	for _, server := range c.DNS {
		if owner := owners[server]; owner != "" {
			c.fail(c.at("dns"), text, server, owner,
				"remove it from the dns of every service, or name a DNS server outside the stack")
		}
	}
	values := each(sortedKeys(c.Environment), func(name string) string { return orZero(c.Environment[name]) })
	texts := slices.Concat(values, c.Command, c.Entrypoint, c.extraHosts())
	for _, word := range append(wordsOf(texts...), texts...) {
		if owner := owners[word]; owner != "" {
			c.fail(c.at(), text, word, owner, "use the name "+owner+" instead")
		}
	}
}

// noteUnattachableNetworks finds the networks on which a service is told to start containers.
func (c *service) noteUnattachableNetworks() {
	s := c.stack
	for _, variable := range sortedKeys(c.Environment) {
		isProxys := strings.HasPrefix(variable, "TRAEFIK_") || strings.HasPrefix(variable, "CADDY_")
		if isProxys || !strings.Contains(variable, "NETWORK") {
			continue
		}
		names := wordsOf(orZero(c.Environment[variable]))
		for _, key := range sortedKeys(c.networksOrDefault()) {
			n := s.networks[key]
			if !n.Attachable && !bool(n.External) && slices.Contains(names, s.writtenName(s.Name, "networks", key)) {
				s.noteOnce(c.at("environment"), "containers that are started through the Docker socket cannot join the "+
					"network "+key+": set networks."+key+".attachable: true; "+
					"if the network exists, remove the stack first")
			}
		}
	}
}

// noteContainerNames finds a container_name in the project's files that the service mounts, such as rules for logs.
func (c *service) noteContainerNames(keys []string) {
	for _, v := range c.Volumes {
		file, err := filepath.Rel(c.stack.opts.Dir, v.Source)
		if err != nil || v.Type != model.VolumeTypeBind || !filepath.IsLocal(file) {
			continue
		}
		if info, err := os.Stat(v.Source); err != nil || !info.Mode().IsRegular() || info.Size() > maxScannedFile {
			continue
		}
		text, _ := readWhole(v.Source) // the deployment reports a file that it cannot read
		// A name in a URL is a host name, which works.
		words := wordsOf(strings.ReplaceAll(string(text), "://", "_"))
		for _, key := range keys {
			name := c.stack.services[key].ContainerName
			if name != key && key != c.Name && slices.Contains(words, name) {
				c.stack.note(c.item("volumes", v.Target), fmt.Sprintf("%s mentions %s, but container_name is only a "+
					"host name here: the Docker socket lists that container as %s.SLOT.ID; to select containers, "+
					"match such a prefix or the label com.docker.swarm.service.name",
					file, name, ServiceName(c.stack.Name, key)))
				break
			}
		}
	}
}
