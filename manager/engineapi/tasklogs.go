package engineapi

import (
	"context"
	"net/http"
	"regexp"
	"strings"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/versions"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/logs"
)

// These endpoints serve the logs of tasks, services and stacks; package logs reads and merges them. A subject is what
// the logs are requested for. A query with since or until reaches back: it includes the retained logs of removed tasks.

func (s *Server) serviceLogs(w http.ResponseWriter, r *http.Request) error {
	return s.logs(w, r, func(snap *cluster.Snapshot, ref string) (*swarm.ContainerSpec, logs.Subject, error) {
		svc, err := objects.Find[*cluster.Service](snap, cluster.KindService, ref)
		if err != nil {
			return nil, logs.Subject{}, err
		}
		return svc.Spec.TaskTemplate.ContainerSpec, logs.Subject{Kind: cluster.KindService, ID: svc.ID}, nil
	})
}

// shownTaskID matches the id of a task, whole or as short as the prefix of its lines has it.
var shownTaskID = regexp.MustCompile(`^[a-z0-9]{12,25}$`)

func (s *Server) taskLogs(w http.ResponseWriter, r *http.Request) error {
	return s.logs(w, r, func(snap *cluster.Snapshot, ref string) (*swarm.ContainerSpec, logs.Subject, error) {
		t, err := objects.FindTask(snap, ref)
		q, _ := logs.ReadQuery(r)
		if err != nil && q.ReachesBack() && shownTaskID.MatchString(ref) && readsAllLogs(r) {
			return &swarm.ContainerSpec{}, logs.Subject{Kind: cluster.KindTask, ID: ref, Removed: true}, nil
		}
		if err != nil {
			return nil, logs.Subject{}, err
		}
		return t.Spec.ContainerSpec, logs.Subject{Kind: cluster.KindTask, ID: t.ID}, nil
	})
}

// stackLogs responds with the logs of a stack's services, or of those that the parameter service names.
func (s *Server) stackLogs(w http.ResponseWriter, r *http.Request) error {
	return s.logs(w, r, func(snap *cluster.Snapshot, stack string) (*swarm.ContainerSpec, logs.Subject, error) {
		subject := logs.Subject{Stack: stack, Services: r.URL.Query()["service"]}
		if len(logs.Subject{Stack: stack}.Sources(snap)) == 0 {
			return nil, subject, apierror.EmptyStack.Mark(
				apierror.New(http.StatusNotFound, "nothing found in stack: %s", stack))
		}
		for _, name := range subject.Services {
			if len(logs.Subject{Stack: stack, Services: []string{name}}.Sources(snap)) == 0 {
				return nil, subject, apierror.New(http.StatusNotFound,
					"stack %s has no service %s; 'miniswarm stack services %[1]s' lists its services", stack, name)
			}
		}
		return &swarm.ContainerSpec{}, subject, nil
	})
}

// findLogs finds the subject whose logs are asked for, and the specification of its containers.
type findLogs func(snap *cluster.Snapshot, ref string) (*swarm.ContainerSpec, logs.Subject, error)

// maxRemoteLogs is how many logs a manager reads through the leader, with a connection for each. More logs are merged
// by the leader, in a stream that ends with its term.
const maxRemoteLogs = 64

// logs responds with the logs of one or more tasks. Each manager merges them itself, so that the stream continues when
// the leader changes; only the lines come through the leader. Errors after the first byte are part of the stream.
func (s *Server) logs(w http.ResponseWriter, r *http.Request, find findLogs) error {
	c, err := s.forwarder.managerFor(r)
	if err != nil {
		return err
	}
	q, err := logs.ReadQuery(r)
	if err != nil {
		return err
	}
	q.Merged = strings.HasPrefix(r.URL.Path, api.Prefix+"/")
	ctx, cancel := context.WithTimeout(r.Context(), managerTimeout)
	defer cancel()
	snap, err := c.Read(ctx)
	if err != nil {
		return err
	}
	spec, subject, err := find(snap, r.PathValue("id"))
	switch {
	case err != nil:
		return err
	case spec == nil:
		return apierror.TaskWithoutLogs.Mark(
			apierror.New(http.StatusInternalServerError, "logs only supported on container tasks"))
	}
	stream := func(c Manager, w http.ResponseWriter, r *http.Request) error {
		s.streamLogs(c, w, r, q, spec.TTY && !q.Merged, subject)
		return nil
	}
	if self, _, _ := c.Leader(); !self && logs.Count(snap, q, subject) > maxRemoteLogs {
		s.forwarder.onLeaderWithoutLimit(stream).ServeHTTP(w, r)
		return nil
	}
	return stream(c, w, r)
}

func (s *Server) streamLogs(
	c Manager, w http.ResponseWriter, r *http.Request, q logs.Query, tty bool, subject logs.Subject,
) {
	contentType := types.MediaTypeRawStream
	if !tty && !versions.LessThan(apiversion.Of(r), "1.42") {
		contentType = types.MediaTypeMultiplexedStream
	}
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(http.StatusOK)
	rc := http.NewResponseController(w)
	_ = rc.Flush()
	if r.Method == http.MethodHead {
		return
	}
	m := logManager{c, s.cfg.Local.Info().NodeID}
	logs.NewStream(m, q, subject, logs.NewWriter(w, rc.Flush, q, tty)).Run(r.Context(), func() bool {
		_, err := s.cfg.Local.Control()
		return err == nil
	})
}

// relayTaskLog sends a task's log to another manager.
func relayTaskLog(c Manager, w http.ResponseWriter, r *http.Request) error {
	logs.Relay(c, w, r)
	return nil
}

// logManager marks its requests to the leader as forwarded.
type logManager struct {
	Manager
	nodeID string
}

// Forward implements logs.Manager.
func (m logManager) Forward(nodeID string) http.RoundTripper {
	return markForwarded{m.Manager.Forward(nodeID), m.nodeID}
}

type markForwarded struct {
	http.RoundTripper
	nodeID string
}

// RoundTrip implements http.RoundTripper.
func (t markForwarded) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(headerForwarded, t.nodeID)
	return t.RoundTripper.RoundTrip(r)
}
