package agent

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/names"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
)

// The node's DNS server identifies a container by the source address of its query, and resolves names on that
// container's networks. This file builds that table of clients from the node's tasks. An attachment task stands for a
// standalone container on one network (attachmenttask.go).

// dnsClients returns the containers of this node by their addresses on overlay networks. Starting containers are
// included, because a process sends DNS queries before it is healthy. A task that waits to inherit an address has the
// lowest priority for that address.
func (w *worker) dnsClients() map[netip.Addr]names.Client {
	w.mu.Lock()
	defer w.mu.Unlock()
	all, unstarted := map[netip.Addr]names.Client{}, map[netip.Addr]names.Client{}
	attached := map[string][]*cluster.Task{} // by container, which may be on several networks
	for _, r := range w.tasks {
		t, st := r.current()
		if cluster.Terminal(st.State) {
			continue
		}
		if a, ok := r.ctl.(*attachmentTask); ok {
			_, _, containerID := a.endpoint()
			attached[containerID] = append(attached[containerID], t)
		} else if staysUnstarted(t, st.State) {
			addClient(unstarted, t)
		} else {
			addClient(all, t)
		}
	}
	for containerID, tasks := range attached {
		if containerID != "" {
			tasks = []*cluster.Task{mergeAttachments(tasks)}
		}
		for _, t := range tasks {
			addClient(all, t)
		}
	}
	for addr, c := range unstarted {
		if _, used := all[addr]; !used {
			all[addr] = c
		}
	}
	return all
}

// staysUnstarted reports whether a task is held back before its start, or was shut down before it started.
func staysUnstarted(t *cluster.Task, state swarm.TaskState) bool {
	if t.DesiredState == swarm.TaskStateReady {
		return true
	}
	return !t.Wanted() && cluster.Before(state, swarm.TaskStateStarting)
}

// liveTasks returns the tasks that have not ended, sorted by id. A task connects to others before it is healthy.
func (w *worker) liveTasks() (tasks []*cluster.Task) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.tasks {
		if t, st := r.current(); !cluster.Terminal(st.State) {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, func(a, b *cluster.Task) int { return cmp.Compare(a.ID, b.ID) })
	return tasks
}

// mergeAttachments returns one task with the networks of all attachments of a container, the oldest first.
func mergeAttachments(tasks []*cluster.Task) *cluster.Task {
	merged := &cluster.Task{}
	slices.SortFunc(tasks, func(a, b *cluster.Task) int {
		return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.ID, b.ID))
	})
	for _, t := range tasks {
		merged.NetworksAttachments = append(merged.NetworksAttachments, t.NetworksAttachments...)
	}
	return merged
}

// addClient adds the container of a task under each of its addresses.
func addClient(all map[netip.Addr]names.Client, t *cluster.Task) {
	c := names.Client{Stack: t.ServiceAnnotations.Labels[cluster.LabelStack]}
	c.Confined = !cluster.HasNodeNetworks(t.Spec.ContainerSpec)
	var addrs []netip.Addr
	for _, a := range t.NetworksAttachments {
		c.Confined = c.Confined && a.Network.Spec.Internal
		if a.Network.Spec.Ingress {
			continue // the ingress network has no names
		}
		c.Networks = append(c.Networks, a.Network.ID)
		for _, text := range a.Addresses {
			if p, err := netip.ParsePrefix(text); err == nil {
				addrs = append(addrs, p.Addr())
			}
		}
	}
	c.Service, c.Repository = t.ServiceAnnotations.Name, members.Repository(t.Spec.ContainerSpec)
	c.Upstreams = dnsServers(t.Spec.ContainerSpec)
	for _, addr := range addrs {
		all[addr] = c
	}
}

// dnsServers returns the DNS servers in the service's spec.
func dnsServers(spec *swarm.ContainerSpec) (servers []netip.Addr) {
	if spec == nil || spec.DNSConfig == nil {
		return nil
	}
	for _, text := range spec.DNSConfig.Nameservers {
		if addr, err := netip.ParseAddr(text); err == nil {
			servers = append(servers, addr)
		}
	}
	return servers
}
