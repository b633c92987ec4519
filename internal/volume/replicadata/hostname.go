package replicadata

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// Programs such as RabbitMQ store their data under the host name, which by default is the container's short id. Compose
// restarts a container, but every task has a new one. So a stack's single replica with data passes its name on.

// LabelHostname is a task's default host name, if that is not its container's id. On a service, it is the name for the
// first task: that of the container which Docker Compose ran.
const LabelHostname = "io.miniswarm.hostname"

// shortID is the form of all these names. Nodes report them, and must not be able to claim the name of a service.
var shortID = regexp.MustCompile(`^[0-9a-f]{12}`)

// Shorten returns the short form of a container id, and "" for any other text.
func Shorten(id string) string { return shortID.FindString(id) }

// ShortID returns the short id of a task's container, "" if it has no valid one.
func ShortID(t *cluster.Task) string {
	if t.Status.ContainerStatus == nil {
		return ""
	}
	return Shorten(t.Status.ContainerStatus.ContainerID)
}

// Hostname returns the name that a task's container gets instead of its id, or "". A task that does not use its label
// still passes it on, so that a rollback finds the data.
func Hostname(t *cluster.Task) string {
	name, c := t.Labels[LabelHostname], t.Spec.ContainerSpec
	if name == "" || c == nil || c.Hostname != "" {
		return ""
	}
	isHost := func(a swarm.NetworkAttachment) bool { return a.Network.DriverState.Name == network.NetworkHost }
	if slices.ContainsFunc(t.NetworksAttachments, isHost) || slices.ContainsFunc(c.Mounts, hasDockerSocket) {
		return ""
	}
	return name
}

// hasDockerSocket is true for programs that may inspect their own container by its host name.
func hasDockerSocket(m mount.Mount) bool {
	isSocket := slices.Contains([]string{"docker.sock", "miniswarm.sock"}, path.Base(m.Source))
	isItsDirectory := slices.Contains([]string{"/run", "/var/run"}, path.Clean(m.Source))
	return m.Type == mount.TypeBind && (isSocket || isItsDirectory)
}

// NextHostname returns [LabelHostname] for an unassigned task of a slot that has these tasks, or "".
func NextHostname(snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task, slot []*cluster.Task) string {
	if name := t.Labels[LabelHostname]; name != "" {
		return name
	}
	if holder := HostnameHolder(snap, s, slot); holder != nil {
		return defaultHostname(holder)
	}
	if !IsSingle(s) || !passesHostname(snap, s) {
		return ""
	}
	if name := Shorten(s.Spec.Labels[LabelHostname]); name != "" && t.Slot == 1 {
		return name
	}
	if c := snap.Cluster(); c != nil && mayHaveData(t) {
		// Volumes outlast "stack rm", and the next deployment finds its data by this formula. It must never change.
		return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Appendf(nil, "%s/%s.%d", c.ID, s.Spec.Name, t.Slot)))
	}
	return ""
}

// HostnameHolder returns the one of a slot's tasks whose host name the next task gets, nil if there is none.
func HostnameHolder(snap *cluster.Snapshot, s *cluster.Service, slot []*cluster.Task) (holder *cluster.Task) {
	for _, t := range slot {
		if defaultHostname(t) != "" && (holder == nil || ranLater(t, holder)) {
			holder = t
		}
	}
	if holder == nil {
		return nil
	}
	isEstablished := holder.Labels[LabelHostname] != "" // it stays while the service has further replicas
	needsName := IsSingle(s) && mayHaveData(holder)
	if (isEstablished || needsName) && passesHostname(snap, s) {
		return holder
	}
	return nil
}

func defaultHostname(t *cluster.Task) string { return cmp.Or(t.Labels[LabelHostname], ShortID(t)) }

func ranLater(t, other *cluster.Task) bool {
	if t.Running() != other.Running() {
		return t.Running()
	}
	return wallclock.CompareTasks(&t.Task, &other.Task) > 0
}

// passesHostname is false for start-first, where two running containers would have one name.
func passesHostname(snap *cluster.Snapshot, s *cluster.Service) bool {
	startsFirst := s.Spec.UpdateConfig != nil && s.Spec.UpdateConfig.Order == swarm.UpdateOrderStartFirst
	return s.Spec.Mode.Replicated != nil && !startsFirst && HasReleases(snap, s)
}

// mayHaveData includes shared storage, such as NFS.
func mayHaveData(t *cluster.Task) bool {
	isData := func(m mount.Mount) bool { return m.Type != mount.TypeTmpfs && !m.ReadOnly && !hasDockerSocket(m) }
	return Holds(t) || t.Spec.ContainerSpec != nil && slices.ContainsFunc(t.Spec.ContainerSpec.Mounts, isData)
}

// WithHostname returns labels with [LabelHostname], unless name is empty. It does not change its argument.
func WithHostname(labels map[string]string, name string) map[string]string {
	if name == "" {
		return labels
	}
	out := map[string]string{LabelHostname: name}
	maps.Copy(out, labels)
	return out
}
