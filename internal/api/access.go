package api

import "github.com/miniswarm/miniswarm/cluster"

// The routes of deploy keys and read-only keys. A grant is the stored set of a key's permissions.
const (
	Grants      Route = "GET /miniswarm/access/grants"           // []cluster.Grant
	CreateGrant Route = "POST /miniswarm/access/grants"          // GrantRequest; GrantResponse
	RemoveGrant Route = "DELETE /miniswarm/access/grants/{name}" // only a status
	// StackAccess responds with 403 if a key may not deploy the stack, or with ?remove=true not remove all its
	// services.
	StackAccess Route = "GET /miniswarm/stacks/{id}/access"
	// ServeGrant upgrades the connection to one on which only the grant's requests are served. ?key is the
	// fingerprint in the line of authorized_keys.
	ServeGrant Route = "POST /miniswarm/access/grants/{name}/serve"
	// AsGrant precedes the path of a grant's request that a manager forwards.
	AsGrant Route = " /miniswarm/access/as/{grant}/"
)

// HeaderUnchanged marks the response to an update that changed nothing. The audit log omits such updates.
const HeaderUnchanged = "Miniswarm-Unchanged"

// HeaderRestrict names the label of an access restriction that the user has set or removed with a flag. An update
// sends the whole spec, so the leader could not otherwise tell that from a value that is only repeated or omitted.
const HeaderRestrict = "Miniswarm-Restrict"

// HeaderStoredSpec marks an update in a release whose spec is an edit of the stored one, and not the file's.
const HeaderStoredSpec = "Miniswarm-Stored-Spec"

// HeaderCanary has the number of replicas that an update or dry run gives the new version, or 0 for all. Without it, a
// release gives it to all, and any other update leaves a canary as it is.
const HeaderCanary = "Miniswarm-Canary"

// GrantRequest creates a grant: the permissions of a deploy key or read-only key. The leader chooses its ID and time.
type GrantRequest struct {
	Grant cluster.Grant
	// Replace allows to change a grant that exists.
	Replace bool `json:",omitempty"`
}

// GrantResponse has the stored grant, and the one that had its name before. They have the same ID if nothing changed.
type GrantResponse struct {
	Grant  cluster.Grant
	Before *cluster.Grant `json:",omitempty"`
	// Program and Socket are the paths of miniswarm and of its socket on the manager that was asked.
	Program, Socket string
}
