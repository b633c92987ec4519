package engineapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"runtime"
	"time"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/versions"

	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/access/view"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/rewrite"
)

// mergeTimeout is how long a response that merges two sources waits for the managers. One source is better than none.
// Tests raise it on a busy machine.
var mergeTimeout = 5 * time.Second

const twoManagersWarning = `WARNING: Running Swarm in a two-manager configuration. This configuration provides
         no fault tolerance, and poses a high risk to lose control over the cluster.
         Refer to https://docs.docker.com/engine/swarm/admin_guide/ to configure the
         Swarm for fault-tolerance.`

// ping responds with the headers of the engine and the state of this node. It responds without the engine too: the
// cluster may still be usable.
func (s *Server) ping(w http.ResponseWriter, r *http.Request) error {
	h := w.Header()
	if fromEngine, err := s.engine.Ping(r.Context()); err == nil && fromEngine.Get("Builder-Version") != "" {
		h.Set("Builder-Version", fromEngine.Get("Builder-Version"))
	}
	h.Set("Swarm", s.swarmState())
	h.Set("Cache-Control", "no-cache, no-store, must-revalidate")
	h.Set("Pragma", "no-cache")
	h.Set("Content-Type", "text/plain; charset=utf-8")
	if r.Method == http.MethodHead {
		h.Set("Content-Length", "0")
		return nil
	}
	_, _ = io.WriteString(w, "OK")
	return nil
}

// swarmState returns this node's state in the form of the ping's Swarm header.
func (s *Server) swarmState() string {
	info := s.cfg.Local.Info()
	state := string(info.LocalNodeState)
	switch {
	case state == "":
		return string(swarm.LocalNodeStateInactive)
	case info.LocalNodeState != swarm.LocalNodeStateActive:
		return state
	case info.ControlAvailable:
		return state + "/manager"
	}
	return state + "/worker"
}

// duplicateDetector is a [Local] that knows whether another machine is connected with its node ID.
type duplicateDetector interface{ IsDuplicate() bool }

// info responds with the engine's /info, in which the Swarm field is about this cluster. Unknown fields are kept.
func (s *Server) info(w http.ResponseWriter, r *http.Request) error {
	sw := s.swarmInfo(w, r)
	if local, ok := s.cfg.Local.(duplicateDetector); ok && local.IsDuplicate() {
		sw.NodeID = "" // a client that demoted or removed this ID would hit the other machine
	}
	var warnings []string
	response, age, err := s.engine.GetCached(r.Context(), apiversion.Path(r, "/info"))
	_ = json.Unmarshal(response["Warnings"], &warnings) // fails if the engine has no warnings
	if err != nil {
		warning := "WARNING: " + err.Error()
		if response == nil {
			response = machineInfo()
		} else {
			warning += fmt.Sprintf(". The information about the engine is %s old.", age.Round(time.Second))
		}
		warnings = append(warnings, warning)
	}
	if g := caller.Of(r.Context()).Grant; g != nil {
		maps.DeleteFunc(response, func(field string, _ json.RawMessage) bool { return !view.ShowsInfo(field) })
		rewrite.Object(response).Set("Labels", []string{caller.GrantLabel + g.Name})
	}
	warnings = append(warnings, sw.Warnings...)
	rewrite.Object(response).Set("Swarm", sw)
	rewrite.Object(response).Set("Warnings", warnings)
	return reply(w, http.StatusOK, response)
}

// machineInfo returns the fields of /info that are known without the engine.
func machineInfo() map[string]json.RawMessage {
	name, err := os.Hostname()
	if err != nil {
		name = "unknown"
	}
	response := rewrite.Object{}
	response.Set("Name", name)
	response.Set("OSType", runtime.GOOS)
	response.Set("Architecture", runtime.GOARCH)
	response.Set("NCPU", runtime.NumCPU())
	return response
}

// swarmInfo returns the Swarm field of /info: this node's own part and, on a manager, the counts and settings of the
// cluster.
func (s *Server) swarmInfo(w http.ResponseWriter, r *http.Request) swarm.Info {
	info := s.cfg.Local.Info()
	info.LocalNodeState = cmp.Or(info.LocalNodeState, swarm.LocalNodeStateInactive)
	c, err := s.forwarder.managerFor(r)
	if err != nil {
		return info
	}
	info.ControlAvailable = true
	if wantsStale(r) {
		c = withStaleReads(c, w)
	}
	ctx, cancel := context.WithTimeout(r.Context(), mergeTimeout)
	defer cancel()
	snap, err := c.Read(ctx)
	if err != nil {
		// In the meantime the node may have learned why the cluster refuses it.
		if info.Error = s.cfg.Local.Info().Error; info.Error == "" {
			info.Error = err.Error()
		}
		return info
	}
	if cl := snap.Cluster(); cl != nil {
		shown := clientCluster(cl)
		info.Cluster = &shown
	}
	for n := range snap.Nodes() {
		info.Nodes++
		if n.RaftID != 0 && isMember(c, n.ID) {
			info.Managers++
		}
	}
	if info.Managers == 2 && info.LocalNodeState == swarm.LocalNodeStateActive {
		info.Warnings = append(info.Warnings, twoManagersWarning)
	}
	return info
}

// version responds with the engine's /version, to which it adds miniswarm as a component.
func (s *Server) version(w http.ResponseWriter, r *http.Request) error {
	var components []json.RawMessage
	response, _, err := s.engine.GetCached(r.Context(), apiversion.Path(r, "/version"))
	if err != nil && response == nil {
		response = make(map[string]json.RawMessage)
		for key, v := range map[string]string{
			"Version":       s.cfg.Version,
			"ApiVersion":    apiversion.Fallback,
			"MinAPIVersion": apiversion.Min,
			"Os":            runtime.GOOS,
			"Arch":          runtime.GOARCH,
		} {
			rewrite.Object(response).Set(key, v)
		}
	} else if raw, ok := response["Components"]; ok {
		if err := json.Unmarshal(raw, &components); err != nil {
			return localengine.UnreadableResponse(err)
		}
	}
	own, _ := json.Marshal(types.ComponentVersion{ // strings have no errors
		Name:    "miniswarm",
		Version: s.cfg.Version,
		Details: map[string]string{"GoVersion": runtime.Version()},
	})
	rewrite.Object(response).Set("Components", append(components, own))
	announceVersions(response)
	return reply(w, http.StatusOK, response)
}

// announceVersions replaces the engine's range of API versions in the response of /version by the range of this API.
func announceVersions(response rewrite.Object) {
	for field, limit := range map[string]string{"ApiVersion": apiversion.Max, "MinAPIVersion": apiversion.Min} {
		var version string
		if response.Read(field, &version) == nil && versions.GreaterThan(version, limit) {
			response.Set(field, limit)
		}
	}
}
