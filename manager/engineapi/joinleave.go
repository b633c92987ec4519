package engineapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

func (s *Server) initSwarm(w http.ResponseWriter, r *http.Request) error {
	var req swarm.InitRequest
	if err := httpapi.ReadJSON(r, &req); err != nil {
		return err
	}
	if err := s.checkListenAddr(r, req.ListenAddr); err != nil {
		return err
	}
	// Some clients, such as Docker's library for Python, set only the field of the specification.
	req.AutoLockManagers = req.AutoLockManagers || req.Spec.EncryptionConfig.AutoLockManagers
	if req.Spec.Name != "" && req.Spec.Name != cluster.ClusterName && !s.inCluster() {
		return errClusterName
	}
	id, err := s.cfg.Local.Init(r.Context(), req)
	if err != nil {
		return httpapi.OwnTimeout(err)
	}
	return reply(w, http.StatusOK, id)
}

// inCluster reports whether this node is part of a cluster. Docker refuses init and join on such a node before it
// checks the request.
func (s *Server) inCluster() bool {
	state := s.cfg.Local.Info().LocalNodeState
	return state != "" && state != swarm.LocalNodeStateInactive
}

// checkListenAddr refuses a request without a listen address, as Docker does. The miniswarm command leaves the address
// out to use the daemon's.
func (s *Server) checkListenAddr(r *http.Request, addr string) error {
	if addr != "" || s.inCluster() || strings.HasPrefix(r.UserAgent(), "miniswarm/") {
		return nil
	}
	return apierror.BadRequest(`invalid ListenAddr "": invalid empty address`)
}

func (s *Server) joinSwarm(w http.ResponseWriter, r *http.Request) error {
	var req swarm.JoinRequest
	if err := httpapi.ReadJSON(r, &req); err != nil {
		return err
	}
	if err := s.checkListenAddr(r, req.ListenAddr); err != nil {
		return err
	}
	if slices.Contains(req.RemoteAddrs, "") && !s.inCluster() {
		return apierror.BadRequest(`invalid remoteAddr "": invalid empty address`)
	}
	if len(req.RemoteAddrs) == 0 && !s.inCluster() {
		return apierror.BadRequest("at least 1 RemoteAddr is required to join")
	}
	if err := s.cfg.Local.Join(r.Context(), req); err != nil {
		err = httpapi.OwnTimeout(err)
		if status, text := httpapi.StatusOf(err); strings.HasSuffix(text, "timed out") { // no next step follows
			return apierror.New(status, "%s; this machine has not joined: check that the manager runs "+
				"and that no firewall blocks its port, then join again", text)
		}
		return err
	}
	w.WriteHeader(http.StatusOK)
	return nil
}

func (s *Server) leaveSwarm(w http.ResponseWriter, r *http.Request) error {
	if err := s.cfg.Local.Leave(r.Context(), httpapi.Flag(r, "force")); err != nil {
		return err
	}
	w.WriteHeader(http.StatusOK)
	return nil
}

func (s *Server) unlockSwarm(w http.ResponseWriter, r *http.Request) error {
	var req swarm.UnlockRequest
	if err := httpapi.ReadJSON(r, &req); err != nil {
		return err
	}
	if err := s.cfg.Local.Unlock(r.Context(), req.UnlockKey); err != nil {
		return err
	}
	w.WriteHeader(http.StatusOK)
	return nil
}
