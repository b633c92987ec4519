package agent

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"sync"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/ingress/ports"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/openfiles"
)

// serveServiceWarnings tells the leader about problems of a running service that only this node can detect. The request
// lists the service's published ports, and its query lists the domains' ports. With only=domains, the response covers
// only the domains' ports. With notes=apart, the response is an [api.ReplicaWarnings] instead of a list. That separates
// the warnings from the notes, which describe conditions that may be intended.
func (a *Agent) serveServiceWarnings(w http.ResponseWriter, r *http.Request) {
	var published []swarm.PortConfig
	if err := json.NewDecoder(r.Body).Decode(&published); err != nil {
		http.Error(w, "cannot read the list of published ports: "+err.Error(), http.StatusBadRequest)
		return
	}
	planeErr := a.dataPlane.Status().Err
	warnings := portWarnings(planeErr, r.PathValue("id"), published)
	taken := slices.DeleteFunc(published, func(p swarm.PortConfig) bool {
		return len(portWarnings(planeErr, "", []swarm.PortConfig{p})) == 0
	})
	volumes := sync.OnceValue(func() (list []*volume.Volume) {
		if a.cfg.VolumeList != nil {
			list, _ = a.cfg.VolumeList.NamedVolumes(r.Context()) // the user does without these warnings
		}
		return list
	})
	var domainPorts []uint16
	for _, text := range r.URL.Query()["domain-port"] {
		if port, err := strconv.ParseUint(text, 10, 16); err == nil {
			domainPorts = append(domainPorts, uint16(port))
		}
	}
	var notes []string
	var closed []swarm.PortConfig
	for _, c := range a.worker.runningContainers(r.PathValue("id")) {
		if warnings = append(warnings, c.DomainWarnings(domainPorts)...); r.URL.Query().Get("only") != "domains" {
			warnings = slices.Concat(warnings, c.Warnings(), c.VolumeWarnings(volumes))
			notes, closed = append(notes, c.Notes()...), append(closed, c.ClosedPorts()...)
		}
	}
	if tasks := startedTasks(a.worker, r.PathValue("id")); len(tasks) > 0 && r.URL.Query().Get("only") == "" {
		name, mounts := tasks[0].ServiceAnnotations.Name, settledMounts(a.worker, tasks[0])
		warnings = append(warnings, a.project.Warnings(r.Context(), name, mounts)...)
		for _, t := range tasks {
			if a.worker.replicas != nil {
				warnings = append(warnings, a.worker.replicas.Warnings(t.ID)...)
				notes = append(notes, a.worker.replicas.Notes(r.Context(), t.ID)...)
			}
		}
	}
	distinct := func(texts []string) []string { return slices.Compact(slices.Sorted(slices.Values(texts))) }
	var response any = distinct(slices.Concat(warnings, notes))
	if r.URL.Query().Get("notes") == "apart" {
		apart := api.ReplicaWarnings{Warnings: distinct(warnings), Notes: distinct(notes), Closed: closed, Taken: taken}
		if a.worker.replicas != nil {
			apart.SetAside = a.worker.replicas.ReplacedWrites(r.Context(), r.PathValue("id"))
		}
		response = apart
	}
	_ = json.NewEncoder(w).Encode(response) // the leader tolerates a missing response
}

// portWarnings returns warnings about the ports of a service that the data plane's error reports as closed.
func portWarnings(err error, serviceID string, published []swarm.PortConfig) (warnings []string) {
	switch e := err.(type) {
	case *ingress.PortLimitError:
		if e.ServiceID == serviceID {
			return []string{e.Error() + ": publish fewer ports, or " + openfiles.Hint}
		}
	case *ports.InUseError:
		if slices.ContainsFunc(published, func(p swarm.PortConfig) bool {
			return p.PublishedPort == uint32(e.Port.Port) && cluster.HostAddress(p) == e.Port.Addr &&
				string(cluster.Transport(p)) == e.Port.Protocol.String()
		}) {
			return []string{"not reachable, because " + e.Error()}
		}
	case interface{ Unwrap() error }:
		return portWarnings(e.Unwrap(), serviceID, published)
	case interface{ Unwrap() []error }:
		for _, cause := range e.Unwrap() {
			warnings = append(warnings, portWarnings(cause, serviceID, published)...)
		}
	}
	return warnings
}

// runningContainers returns the controllers of a service's tasks that run and are to run.
func (w *worker) runningContainers(serviceID string) (running []*docker.Controller) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.tasks {
		t, st := r.current()
		c, ok := r.ctl.(*docker.Controller)
		if !ok || t.ServiceID != serviceID {
			continue
		}
		if t.Wanted() && st.State == swarm.TaskStateRunning {
			running = append(running, c)
		}
	}
	return running
}
