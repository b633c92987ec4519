package cluster

import (
	"iter"

	"github.com/docker/docker/api/types/swarm"
)

// Releases make up a stack's release history. An edit is a change to the files of a project directory that is mounted
// as a writable volume. A deployment withholds an edit, that is, does not copy it, if it could damage the volume's
// data.

// Release is one deployment of a stack, with all that is needed to roll back to it.
type Release struct {
	ID string
	swarm.Meta
	Stack string
	// Number counts the stack's deployments, from 1.
	Number int
	// Found is set if no deployment made this release: it records the state in which the next deployment found the
	// stack.
	Found bool
	// Restores is the number of the release that a rollback has brought back, 0 for any other release.
	Restores int
	// OnFailure is set if --rollback-on-failure has made that rollback, until a deployment asks for the same services.
	OnFailure bool `json:",omitempty"`
	// Author is who has begun it, as the audit log names them. It is empty while the cluster keeps no such log.
	Author string `json:",omitempty"`

	State ReleaseState
	// Reason says for people why it failed, also after it has recovered.
	Reason string
	// RetriedMigration names the service whose failure has revoked the release's success, if that service is restarted.
	// When it completes, the release succeeds again, even if others have followed.
	RetriedMigration string `json:",omitempty"`
	// AssumedMigration names the service whose failure has revoked the release's success, if that of a worker would not
	// have. If the service may be a worker after all, a rollback does not skip the release without asking.
	AssumedMigration string `json:",omitempty"`
	// Written is set once the deployment has stored all its services.
	Written bool
	// Expected has the HTTP statuses of the domains with the last good release, by URL. It is cleared when this release
	// has been seen to match them. Until then, the next release may inherit it.
	Expected map[string]int `json:",omitempty"`
	// Failing has by service name how many replicas were already failing with the last good release.
	Failing map[string]int `json:",omitempty"`
	// Changes says for people what differs from the release before. It has no values of variables.
	Changes []string
	// Withheld has the edits of writable project directories that did not reach their volumes.
	Withheld []WithheldEdit `json:",omitempty"`
	// Notes has the digests of the notes, informational messages about the stack's files, that the user has already
	// seen.
	Notes []string `json:",omitempty"`

	// Services has the specs as the cluster stored them, ordered by name.
	Services []swarm.ServiceSpec
	// Deploys names the services in the deployed files. If it is nil, the outcome depends on all services of the stack.
	Deploys []string `json:",omitempty"`
	// Once names the services that run to completion at a deployment, as a migration does.
	Once []string
	// LongRunning names the services that were taken for migrations, but have outlasted their ready timeout.
	LongRunning []string `json:",omitempty"`
	// DependsOn has the order in which the services were deployed. It is empty if a manager was too old for it.
	DependsOn []Dependency
	// Logins has the private registry credentials ([Service.RegistryAuth]), by service name.
	Logins map[string]string
	// Networks has the specs of the networks that the services use, by id.
	Networks map[string]swarm.NetworkSpec
}

// WithheldEdit is an edit of a project's directory that was not deployed, or only in part.
type WithheldEdit struct {
	Volume string
	// Directory is the path in the project. A rollback does not know it.
	Directory string `json:",omitempty"`
	// Files has the first [MaxWithheldFiles] paths in the directory, if they are known.
	Files []string `json:",omitempty"`
}

// MaxWithheldFiles limits [WithheldEdit.Files].
const MaxWithheldFiles = 10

// Dependency says that a service is written only when another has met a condition. The names are the cluster's.
type Dependency struct {
	Service, On string
	// Condition is as in a Compose file's depends_on.
	Condition string
}

// ReleaseState says how far a release has come, or how it ended. The values are stored, and shown to users.
type ReleaseState string

// The states of a release.
const (
	// ReleaseDeploying lasts while the command works and reports.
	ReleaseDeploying ReleaseState = "deploying"
	// ReleaseRollingOut means that no command waits any more. The leader finds the outcome.
	ReleaseRollingOut ReleaseState = "rolling out"
	ReleaseSucceeded  ReleaseState = "succeeded"
	ReleaseFailed     ReleaseState = "failed"
	// ReleaseCanary means that the release has succeeded on the replicas of a canary. It is neither finished nor good.
	ReleaseCanary ReleaseState = "canary"
	// ReleaseInterrupted means that the command exited before it had stored all services.
	ReleaseInterrupted ReleaseState = "interrupted"
	// ReleaseSuperseded means that the stack was changed again before the release had an outcome.
	ReleaseSuperseded ReleaseState = "superseded"
)

// Releases yields the deployments that the cluster remembers, of all stacks.
func (s *Snapshot) Releases() iter.Seq[*Release] { return all[*Release](s, KindRelease) }

// Kind implements Object.
func (*Release) Kind() Kind { return KindRelease }

// ObjectID implements Object.
func (r *Release) ObjectID() string { return r.ID }

// ObjectName implements Object.
func (r *Release) ObjectName() string { return "" }

// ObjectMeta implements Object.
func (r *Release) ObjectMeta() swarm.Meta { return r.Meta }

func (r *Release) copied() Object     { c := *r; return &c }
func (r *Release) stamp(m swarm.Meta) { r.Meta = m }
