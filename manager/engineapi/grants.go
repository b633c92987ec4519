package engineapi

import (
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// These endpoints create, change and revoke grants. A grant is the named set of permissions of a deploy key or a
// read-only key. gate.go enforces it.

func addGrantRoutes(s *Server) {
	s.handleBoth(api.Grants, s.forwarder.onLeader(listGrants))
	create := s.forwarder.onLeader(takesJSON(createGrant))
	s.swarm.Handle(string(api.CreateGrant), create)
	s.socket.Handle(string(api.CreateGrant), withOwnPaths(&s.cfg, create))
	s.handleBoth(api.RemoveGrant, s.forwarder.onLeader(removeGrant))
	s.socket.Handle(string(api.ServeGrant), handler(gate{s}.serve))
	s.swarm.Handle(string(api.AsGrant), handler(gate{s}.forwarded))
}

// These headers carry the executable and socket paths of the manager that received the request. The leader returns them
// in its response, because its own paths may differ.
const headerProgram, headerSocket = "Miniswarm-Program", "Miniswarm-Socket"

func withOwnPaths(cfg *Config, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		program, _ := os.Executable() // the command has defaults for both
		socket, _ := filepath.Abs(cfg.Socket)
		r.Header.Set(headerProgram, program)
		r.Header.Set(headerSocket, socket)
		next.ServeHTTP(w, r)
	})
}

func listGrants(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, append([]cluster.Grant{}, grants.All(snap)...))
}

// createGrant stores a grant. A changed grant gets a new id, which closes the connections opened under the old id.
func createGrant(c Manager, w http.ResponseWriter, r *http.Request, req api.GrantRequest) error {
	g, err := grants.Clean(req.Grant)
	if err != nil {
		return err
	}
	id := c.IDs().Next()
	g.Created = time.Now().UTC()
	var response api.GrantResponse
	_, err = c.Update(r.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		g := g
		before, _ := grants.Named(snap, g.Name) // nil for a new one
		if g.ID = id; before != nil {
			g.ID = before.Origin() + "." + id
			if before.Key == "" || g.Key == "" { // the lines of a grant without a key must keep working
				g.Key = before.Key
			}
		}
		switch response = (api.GrantResponse{Grant: g, Before: before}); {
		case before == nil && req.Replace:
			return nil, apierror.New(http.StatusNotFound, "there is no grant named %s to replace: check the name with "+
				"'miniswarm access ls', or leave out --replace to create it", g.Name)
		case before == nil && g.Key == "" && snap.CheckFeature(cluster.FeatureGrantKey) == nil:
			return nil, apierror.BadRequest("a new grant needs the fingerprint of its key, or revoked lines of " +
				"authorized_keys would work for it: upgrade the miniswarm command to 0.11")
		case before != nil && grants.Same(*before, g):
			response.Grant = *before
			return &cluster.Txn{}, nil
		case before != nil && !req.Replace && before.Key != g.Key:
			return nil, apierror.Conflict("the grant %s belongs to another key: choose another name, "+
				"or add --replace to revoke that key", g.Name)
		case before != nil && !req.Replace:
			return nil, apierror.Conflict("the grant %s exists and allows something else, as 'miniswarm access ls' "+
				"shows; to change it, add --replace", g.Name)
		}
		return &cluster.Txn{Time: g.Created, Changes: []cluster.Change{grants.Set(snap, g.Name, &g)}}, nil
	})
	if err != nil {
		return err
	}
	response.Program, response.Socket = r.Header.Get(headerProgram), r.Header.Get(headerSocket)
	return reply(w, http.StatusOK, response)
}

func removeGrant(c Manager, w http.ResponseWriter, r *http.Request) error {
	_, err := c.Update(r.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		g, err := grants.Named(snap, r.PathValue("name"))
		if err != nil {
			return nil, err
		}
		return &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{grants.Set(snap, g.Name, nil)}}, nil
	})
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}
