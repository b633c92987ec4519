// Package members recognizes the services that form one replicated store, such as etcd1, etcd2 and etcd3.
//
// The label miniswarm.store names a service's store, or says that it has none. Three or more services of a stack that
// lack the label are detected as a store if
//
//   - each has at most one replica, and its own writable volume or directory at the same path,
//   - their images come from one repository, or each is built for its service, and
//   - their names differ only in an ordinal or a role, or one names another in its command or environment.
//
// The last rule separates redis1 from sentinel1, and leaves out unrelated databases such as db-users and db-orders.
package members

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// minMembers is the size of the smallest store that keeps a majority without one member.
const minMembers = 3

// Stores maps the service ID of each member to the IDs of all members of its store, ordered by name.
type Stores map[string][]string

// Has reports whether a service is a member of a store.
func (s Stores) Has(serviceID string) bool { return len(s[serviceID]) > 0 }

// Possible reports whether a service can be a member at all. It is cheap, so callers use it to avoid [Find].
func Possible(spec *swarm.ServiceSpec) bool {
	if !isSingle(spec) {
		return false
	}
	if name, isSet := settings.StoreOf(spec.Labels); isSet {
		return name != ""
	}
	return spec.Labels[cluster.LabelStack] != "" && slices.ContainsFunc(spec.TaskTemplate.ContainerSpec.Mounts, holdsData)
}

// isSingle reports whether a service runs at most one container.
func isSingle(spec *swarm.ServiceSpec) bool {
	mode := spec.Mode.Replicated
	if mode == nil || spec.TaskTemplate.ContainerSpec == nil {
		return false
	}
	return mode.Replicas == nil || *mode.Replicas <= 1
}

// Retired reports whether a member is scaled to 0. It does not count toward the majority.
func Retired(member *cluster.Service) bool {
	mode := member.Spec.Mode.Replicated
	return mode != nil && mode.Replicas != nil && *mode.Replicas == 0
}

func holdsData(m mount.Mount) bool {
	_, isSent := cluster.SentFiles(m)
	return (m.Type == mount.TypeVolume || m.Type == mount.TypeBind) && m.Source != "" && !m.ReadOnly && !isSent
}

// Find returns the stores among services, in one pass over them. The result changes only if the spec of a service
// changes for which [Possible] holds before or after.
func Find(services iter.Seq[*cluster.Service]) Stores { return find(services, minMembers) }

// Forming is like [Find], but includes pairs: a first deployment places the second member before it creates the third.
func Forming(services iter.Seq[*cluster.Service]) Stores { return find(services, 2) }

func find(services iter.Seq[*cluster.Service], minSize int) Stores {
	alike := make(map[kind][]candidate)
	var declared []*cluster.Service
	for s := range services {
		if !Possible(&s.Spec) {
			continue
		}
		if Declared(&s.Spec) != "" {
			declared = append(declared, s)
			continue
		}
		// A release changes one spec at a time. The previous spec keeps a member with a new image or path in its store.
		for _, spec := range []*swarm.ServiceSpec{&s.Spec, s.PreviousSpec} {
			if spec != nil && Possible(spec) {
				addCandidate(alike, s, spec)
			}
		}
	}
	found := declaredStores(declared)
	for _, candidates := range alike {
		if len(candidates) >= minSize {
			found = append(found, related(withOwnData(candidates), minSize)...)
		}
	}
	// A service with several volumes is found several times. The largest store wins.
	slices.SortFunc(found, func(a, b []candidate) int {
		return cmp.Or(cmp.Compare(len(b), len(a)), slices.CompareFunc(a, b, byName))
	})
	stores := make(Stores)
	for _, store := range found {
		var ids []string
		for _, c := range store {
			ids = append(ids, c.ID)
		}
		if !slices.ContainsFunc(ids, stores.Has) {
			for _, id := range ids {
				stores[id] = ids
			}
		}
	}
	return stores
}

// kind is what the members of a store have in common.
type kind struct{ stack, repository, path string }

// candidate is a service of one kind.
type candidate struct {
	*cluster.Service
	// key is the service's name in its Compose file, and data is what it mounts at the kind's path.
	key, data string
	// pin says on which nodes the data is, "" if it may be on any.
	pin string
}

func byName(a, b candidate) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) }

func addCandidate(alike map[kind][]candidate, s *cluster.Service, spec *swarm.ServiceSpec) {
	stack := spec.Labels[cluster.LabelStack]
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		k := kind{stack, repository(spec), m.Target}
		list := alike[k]
		if !holdsData(m) || len(list) > 0 && list[len(list)-1].Service == s {
			continue
		}
		data := m.Source
		if m.VolumeOptions != nil && m.VolumeOptions.Subpath != "" {
			data += "/" + m.VolumeOptions.Subpath
		}
		alike[k] = append(list, candidate{s, strings.TrimPrefix(spec.Name, stack+"_"), data, pinOf(spec, m)})
	}
}

// pinOf returns the constraints that tie a mount's data to certain nodes. Network storage is the same on all nodes.
func pinOf(spec *swarm.ServiceSpec, m mount.Mount) string {
	placement, o := spec.TaskTemplate.Placement, m.VolumeOptions
	isRemote := o != nil && o.DriverConfig != nil && !volumeplace.OnDisk(o.DriverConfig.Name, o.DriverConfig.Options)
	if placement == nil || isRemote {
		return ""
	}
	var pins []string
	for _, constraint := range placement.Constraints {
		if nodenetwork.IsPin(&spec.TaskTemplate, constraint) {
			continue // it does not separate the data from that of other services
		}
		constraint = strings.ToLower(strings.ReplaceAll(constraint, " ", ""))
		key, _, isEqual := strings.Cut(constraint, "==")
		if isEqual && (key == "node.hostname" || key == "node.id" || strings.HasPrefix(key, "node.labels.")) {
			pins = append(pins, constraint)
		}
	}
	slices.Sort(pins)
	return strings.Join(pins, ",")
}

// repository returns the image without its tag and digest, or "" if the image is named after the service.
func repository(spec *swarm.ServiceSpec) string {
	name := Repository(spec.TaskTemplate.ContainerSpec)
	if strings.EqualFold(name, spec.Name) {
		return ""
	}
	return name
}

// withOwnData leaves out services that share their data, as a web server and its workers do.
func withOwnData(candidates []candidate) []candidate {
	type place struct{ data, pin string }
	users := make(map[place]int)
	for _, c := range candidates {
		users[place{c.data, c.pin}]++
	}
	return slices.DeleteFunc(candidates, func(c candidate) bool {
		return users[place{c.data, c.pin}] > 1 || c.pin != "" && users[place{c.data, ""}] > 0
	})
}

// related returns the stores among services of one kind.
func related(candidates []candidate, minSize int) [][]candidate {
	slices.SortFunc(candidates, byName)
	byStem := make(map[string][]candidate)
	for _, c := range candidates {
		byStem[stem(c.key)] = append(byStem[stem(c.key)], c)
	}
	maps.DeleteFunc(byStem, func(_ string, store []candidate) bool { return len(store) < minSize })
	stores := slices.Collect(maps.Values(byStem))
	// Separately built programs also name each other, so for them only the names count.
	rest := slices.DeleteFunc(candidates, func(c candidate) bool {
		return byStem[stem(c.key)] != nil || repository(&c.Spec) == ""
	})
	if store := linked(rest); len(store) >= minSize {
		stores = append(stores, store)
	}
	return stores
}

// roles are the words that tell the members of one store apart, as numbers and single letters do.
var roles = []string{
	"primary", "secondary", "arbiter", "master", "slave", "replica", "standby", "leader", "follower", "seed", "node",
	"one", "two", "three", "four", "five",
}

// stem returns the words of a name without the ordinals and roles that follow the first word.
func stem(name string) string {
	var words []string
	for word := range strings.FieldsFuncSeq(name, func(r rune) bool { return !unicode.IsLetter(r) }) {
		if len(words) == 0 || len(word) > 1 && !slices.Contains(roles, word) {
			words = append(words, word)
		}
	}
	return strings.Join(words, "-")
}

// linked returns the candidates that name another one in their command or environment, or are named by one.
func linked(candidates []candidate) []candidate {
	isLinked := make(map[string]bool) // has an entry for each key
	for _, c := range candidates {
		isLinked[c.key] = false
	}
	endsName := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '-' && r != '_' }
	for _, c := range candidates {
		container := c.Spec.TaskTemplate.ContainerSpec
		for _, text := range slices.Concat(container.Command, container.Args, container.Env) {
			for word := range strings.FieldsFuncSeq(text, endsName) {
				if _, isKey := isLinked[word]; isKey && word != c.key {
					isLinked[word], isLinked[c.key] = true, true
				}
			}
		}
	}
	return slices.DeleteFunc(candidates, func(c candidate) bool { return !isLinked[c.key] })
}
