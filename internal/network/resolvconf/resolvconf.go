// Package resolvconf reads the host DNS settings, and derives those of containers that use the node's DNS server.
package resolvconf

import (
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// Machine is the root directory of a machine. A file that cannot be read has no settings.
type Machine struct{ Root fs.FS }

// Local returns this machine.
func Local() Machine { return Machine{os.DirFS("/")} }

const (
	systemFile = "etc/resolv.conf"
	// resolvedFile has the servers behind systemd-resolved's 127.0.0.53.
	resolvedFile = "run/systemd/resolve/resolv.conf"
)

// values returns the words of all lines that begin with the keyword.
func (m Machine) values(file, keyword string) (all []string) {
	text, _ := fs.ReadFile(m.Root, file)
	for line := range strings.Lines(string(text)) {
		if comment := strings.IndexAny(line, "#;"); comment >= 0 {
			line = line[:comment]
		}
		if words := strings.Fields(line); len(words) > 0 && words[0] == keyword {
			all = append(all, words[1:]...)
		}
	}
	return all
}

// Servers returns the machine's DNS servers.
func (m Machine) Servers() (all []netip.Addr) {
	for _, text := range append(m.values(systemFile, "nameserver"), m.values(resolvedFile, "nameserver")...) {
		if a, err := netip.ParseAddr(text); err == nil {
			all = append(all, a)
		}
	}
	return all
}

// ContainerOptions returns the options for a container whose spec has the resolver options own, which may be empty.
// They are those that the engine would choose, without ndots. If ndots has any value, the engine's resolver does not
// forward names without a dot, so the node's DNS server never gets the names of services. The result is never empty,
// because the engine would then choose again.
func (m Machine) ContainerOptions(own []string) []string {
	if len(own) == 0 {
		own = m.engine().Options
	}
	if len(own) == 0 {
		own = m.values(systemFile, "options")
	}
	options := slices.DeleteFunc(strings.Fields(strings.Join(own, " ")),
		func(o string) bool { return strings.HasPrefix(o, "ndots") })
	if len(options) == 0 {
		return []string{"attempts:2"} // the default of all resolvers
	}
	return options
}

// HidesInternalNames reports whether an engine of that version forwards no DNS query of a container whose networks are
// all internal, not even to a server on those networks. That began with the fix of CVE-2024-29018.
func HidesInternalNames(engineVersion string) bool {
	var major, minor, patch int
	if _, err := fmt.Sscanf(engineVersion, "%d.%d.%d", &major, &minor, &patch); err != nil {
		return false
	}
	return major == 23 && patch >= 11 || major == 25 && patch >= 5 || major == 26 && (minor == 0 || patch < 3)
}

// Path is where a container has its DNS settings.
const Path = "/" + systemFile

// Text returns a resolv.conf for a container that must ask the server directly.
func Text(server netip.Addr, options, search []string) []byte {
	text := fmt.Appendf(nil, "nameserver %v\n", server)
	add := func(keyword string, values []string) {
		if words := strings.Fields(strings.Join(values, " ")); len(words) > 0 {
			text = fmt.Appendln(text, keyword, strings.Join(words, " "))
		}
	}
	add("options", options)
	add("search", search)
	return text
}
