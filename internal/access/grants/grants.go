// Package grants validates, stores and finds grants. A grant is the named set of permissions of a deploy key or a
// read-only key.
package grants

import (
	"cmp"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// The limits of each stack of a grant that names none.
const (
	DefaultMaxReplicas = 50
	DefaultMaxBytes    = 10 << 30
)

// Discovery is the grant of containers with miniswarm.socket=discover. Every cluster has it, and none stores it.
var Discovery = &cluster.Grant{ID: cluster.SocketDiscover, Name: cluster.LabelSocket + "=discover", Read: true}

// IsDiscovery reports whether g is [Discovery].
func IsDiscovery(g *cluster.Grant) bool { return g.ID == Discovery.ID }

// validName matches the names of grants and stacks. A grant's name is a word of a shell's command.
var validName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,62}$`)

// Clean returns g as it is stored, so that grants which allow the same are equal.
func Clean(g cluster.Grant) (cluster.Grant, error) {
	for _, name := range append([]string{g.Name}, g.Stacks...) {
		if !validName.MatchString(name) {
			return g, apierror.BadRequest("%.80q is not a valid name: "+
				"use at most 63 letters, digits, '-', '_' and '.', beginning with a letter or digit", name)
		}
	}
	switch deploys := len(g.Stacks) > 0; {
	case g.Logs && !g.Read:
		return g, apierror.BadRequest("--logs gives access to the logs of all services, and needs --read; " +
			"--deploy includes the logs of its stacks")
	case !deploys && !g.Read:
		return g, apierror.BadRequest("the key would have no permissions: add --read or --deploy STACK")
	case !deploys && (len(g.Domains)+len(g.Ports) > 0 || g.MaxReplicas != 0 || g.MaxBytes != 0):
		return g, apierror.BadRequest("--domain, --port, --max-replicas and --max-bytes need --deploy STACK")
	case g.MaxBytes < 0:
		return g, apierror.BadRequest("--max-bytes is negative: give a size such as 10GiB")
	case deploys:
		g.MaxReplicas, g.MaxBytes = cmp.Or(g.MaxReplicas, DefaultMaxReplicas), cmp.Or(g.MaxBytes, DefaultMaxBytes)
	}
	domains, err := domain.Parse(strings.Join(g.Domains, ","))
	if err != nil {
		return g, apierror.BadRequest("--domain: %v", err)
	}
	var names, ports []string
	for _, d := range domains {
		names = append(names, domain.Route(d).String())
	}
	for _, text := range g.Ports {
		number, protocol, _ := strings.Cut(strings.ToLower(text), "/")
		n, err := strconv.ParseUint(number, 10, 16)
		if err != nil || n == 0 || !slices.Contains([]string{"", "tcp", "udp", "sctp"}, protocol) {
			return g, apierror.BadRequest("--port %.80q: specify one published port, such as 8080 or 53/udp", text)
		}
		ports = append(ports, strconv.FormatUint(n, 10)+"/"+cmp.Or(protocol, "tcp"))
	}
	g.Stacks, g.Domains, g.Ports = asSet(g.Stacks), asSet(names), asSet(ports)
	return g, nil
}

func asSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

// All returns the grants, ordered by name.
func All(snap *cluster.Snapshot) []cluster.Grant {
	if snap == nil || snap.Cluster() == nil {
		return nil
	}
	return snap.Cluster().Grants
}

// Named returns the grant with that name, or an error that says that there is none.
func Named(snap *cluster.Snapshot, name string) (*cluster.Grant, error) {
	for _, g := range All(snap) {
		if g.Name == name {
			return &g, nil
		}
	}
	return nil, apierror.New(http.StatusNotFound,
		"the cluster has no grant named %.80q; an administrator can list grants with 'miniswarm access ls'", name)
}

// ForKey returns the grant for a line of authorized_keys. key is the fingerprint in the line, or "" if it has none.
func ForKey(snap *cluster.Snapshot, name, key string) (*cluster.Grant, error) {
	g, err := Named(snap, name)
	if err == nil && g.Key != key {
		return nil, apierror.New(http.StatusForbidden, "this key was revoked: the grant %s belongs to another key, or "+
			"to a newer line of authorized_keys; an administrator can delete this line", name)
	}
	return g, err
}

// WithID returns the grant with that id, or the error for its holder.
func WithID(snap *cluster.Snapshot, id string) (*cluster.Grant, error) {
	if id == Discovery.ID {
		return Discovery, nil
	}
	for _, g := range All(snap) {
		if g.ID == id {
			return &g, nil
		}
	}
	return nil, apierror.NotGranted.Mark(apierror.New(http.StatusForbidden,
		"an administrator has just removed or changed this key's permissions; run the command again"))
}

// Same reports whether two clean grants allow the same to the same key.
func Same(a, b cluster.Grant) bool {
	a.ID, a.Created = b.ID, b.Created
	return reflect.DeepEqual(a, b)
}

// Set returns the change after which the name has the grant g, or none if g is nil.
func Set(snap *cluster.Snapshot, name string, g *cluster.Grant) cluster.Change {
	c := *snap.Cluster()
	c.Grants = nil
	for _, other := range All(snap) {
		if other.Name != name {
			c.Grants = append(c.Grants, other)
		}
	}
	if g != nil {
		c.Grants = append(c.Grants, *g)
		slices.SortFunc(c.Grants, func(a, b cluster.Grant) int { return strings.Compare(a.Name, b.Name) })
	}
	return cluster.UpdateOf(&c)
}
