package compose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file gives services their DNS aliases. Besides its key in the Compose file, a service is reached by its
// container_name and by the aliases in the links of other services. Names in a cluster have no dots, so a key such as
// "db.local" becomes "db-local", and both forms are aliases.

// withoutDots returns a name that the cluster accepts for a service or network.
func withoutDots(name string) string { return strings.ReplaceAll(name, ".", "-") }

// ServiceName returns the name in the cluster of the service that has a key in the files.
func ServiceName(stack, key string) string { return shortened(stack, stack+"_"+withoutDots(key)) }

// ServiceKey is the reverse of [ServiceName].
func (s *Stack) ServiceKey(stack, name string) string {
	if len(name) == maxName { // it may be shortened
		for key := range s.services {
			if ServiceName(stack, key) == name {
				return key
			}
		}
	}
	name = strings.TrimPrefix(name, stack+"_")
	if key, ok := s.dotted[name]; ok {
		return key
	}
	return name
}

// replaceDots notes the names that services and networks get for those with dots, and refuses one that is taken.
func (s *Stack) replaceDots() error {
	const isTaken = "names in a cluster have no dots, and %s is taken by %s: rename one of the two"
	s.dotted = make(map[string]string)
	for _, key := range sortedKeys(s.services) {
		name := withoutDots(key)
		if name == key {
			continue
		}
		if s.services[name] != nil || s.dotted[name] != "" {
			return s.errorAt(fmt.Sprintf(isTaken, name, "another service"), "services", key)
		}
		s.dotted[name] = key
		s.note(s.find("services", key), dotsAreReplaced)
	}
	written := make(map[string]string) // by the name in the cluster
	for _, key := range sortedKeys(s.networks) {
		name, asWritten := s.nameOf(s.Name, "networks", key), s.writtenName(s.Name, "networks", key)
		if other, ok := written[name]; ok && other != asWritten { // their services would reach each other
			return s.errorAt(fmt.Sprintf(isTaken, name, "another network"), "networks", key)
		}
		if written[name] = asWritten; strings.Contains(asWritten, ".") {
			s.note(s.find("networks", key), dotsAreReplaced)
		}
	}
	return nil
}

// readAliasKeys takes container_name and links as they are written, whatever their type.
func (c *service) readAliasKeys() {
	if name := c.raw["container_name"]; name != nil {
		c.ContainerName = fmt.Sprint(name)
	}
	links, _ := c.raw["links"].([]any)
	c.Links = each(links, func(item any) string { return fmt.Sprint(item) })
}

// hasName reports whether a DNS name resolves to the service on a network, without the help of links.
func (c *service) hasName(network, name string) bool {
	names := append([]string{c.Name, withoutDots(c.Name), c.Hostname, c.alias}, orZero(c.Networks[network]).Aliases...)
	_, isOn := c.networksOrDefault()[network]
	return isOn && slices.ContainsFunc(names, func(have string) bool { return strings.EqualFold(have, name) })
}

// nameOwners has the services that a DNS name resolves to, by network and name in lower case.
type nameOwners map[[2]string][]string

func (o nameOwners) add(c *service, network, name string) {
	if key := [2]string{network, strings.ToLower(name)}; !slices.Contains(o[key], c.Name) {
		o[key] = append(o[key], c.Name)
	}
}

// other returns another service than c that has a name on one of the networks, or "".
func (o nameOwners) other(c *service, networks []string, name string) string {
	for _, network := range networks {
		for _, owner := range o[[2]string{network, strings.ToLower(name)}] {
			if owner != c.Name {
				return owner
			}
		}
	}
	return ""
}

// resolveAliases turns container_name and the aliases in links into DNS names. Such a name resolves on a whole network,
// so it is left out if another service has it: clients would reach either.
func (s *Stack) resolveAliases() {
	owners := make(nameOwners)
	services := each(sortedKeys(s.services), func(key string) *service { return s.services[key] })
	for _, c := range services {
		for network, n := range c.networksOrDefault() {
			for _, name := range append([]string{c.Name, withoutDots(c.Name), c.Hostname}, orZero(n).Aliases...) {
				owners.add(c, network, name)
			}
		}
	}
	for _, c := range services {
		c.addContainerName(owners)
	}
	var links []link
	for _, c := range services {
		links = append(links, c.resolveLinks()...)
	}
	for _, l := range links {
		owners.add(l.to, l.network, l.alias)
	}
	for _, l := range links {
		if other := owners.other(l.to, []string{l.network}, l.alias); other != "" {
			s.note(l.at, fmt.Sprintf("ignored: the name %s also refers to %s, "+
				"and all services of a network have the same names; connect to %s instead", l.alias, other, l.to.Name))
		} else if !slices.Contains(l.to.linkedAs[l.network], l.alias) {
			l.to.linkedAs[l.network] = append(l.to.linkedAs[l.network], l.alias)
		}
	}
}

// addContainerName makes container_name the service's alias, unless it is redundant, taken or invalid. It is stored as
// a label, because a new network alias would replace the tasks of every deployed service that has a container_name.
func (c *service) addContainerName(owners nameOwners) {
	networks, name := sortedKeys(c.networksOrDefault()), c.ContainerName
	if name == "" || !slices.ContainsFunc(networks, func(network string) bool { return !c.hasName(network, name) }) {
		return
	}
	switch other := owners.other(c, networks, name); {
	case other != "":
		c.stack.note(c.at("container_name"), "ignored: the name "+name+" refers to the service "+other)
	case settings.Alias.Validate(name) != nil:
		c.stack.note(c.at("container_name"), "ignored: it is not a host name")
	default:
		c.alias = name
		for _, network := range networks {
			owners.add(c, network, name)
		}
	}
}

// link is an item of links that needs an alias on a network.
type link struct {
	to             *service
	network, alias string
	at             place
}

// resolveLinks returns the service's links that need a new alias, and notes those that cannot work.
func (c *service) resolveLinks() (links []link) {
	for _, item := range c.Links {
		key, alias, _ := strings.Cut(item, ":")
		to, at := c.stack.services[key], c.item("links", item)
		if to == nil {
			c.stack.note(at, "ignored: the service "+key+" is not deployed")
			continue
		}
		lacksTarget := func(network string) bool { return !to.hasName(network, key) }
		shared := slices.DeleteFunc(sortedKeys(c.networksOrDefault()), lacksTarget)
		if len(shared) == 0 {
			c.stack.note(at, "ignored: "+c.Name+" and "+key+" share no network")
			continue
		}
		if alias == "" || slices.ContainsFunc(shared, func(n string) bool { return to.hasName(n, alias) }) {
			continue
		}
		// One network is enough. Other stacks would see the name on an external one.
		own := slices.IndexFunc(shared, func(n string) bool { return !bool(c.stack.networks[n].External) })
		links = append(links, link{to, shared[max(own, 0)], alias, at})
	}
	return links
}

// aliasesOn returns the aliases that the service gets on a network in addition to those that the file lists.
func (c *service) aliasesOn(network string) []string {
	return append(slices.Compact([]string{c.Name, withoutDots(c.Name)}), c.linkedAs[network]...)
}

// addAliasLabel sets the label for container_name.
func (c *service) addAliasLabel(labels map[string]string) {
	if c.alias != "" && labels[settings.Alias.Label] == "" {
		labels[settings.Alias.Label] = c.alias
	}
}
