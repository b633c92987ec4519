package api

import (
	"strconv"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// The routes of releases. A release is one deployment of a stack, to which it can be rolled back. The deploying command
// begins one before it changes the stack, and reports its progress until it ends.
const (
	Stacks        Route = "GET /miniswarm/stacks"                          // []Stack
	StackHistory  Route = "GET /miniswarm/stacks/{id}/releases"            // Stack
	BeginRelease  Route = "POST /miniswarm/stacks/{id}/releases"           // BeginRequest; Release
	ReportRelease Route = "POST /miniswarm/stacks/{id}/releases/{release}" // ReleaseReport; Release
	RollBackStack Route = "POST /miniswarm/stacks/{id}/rollback"           // RollbackRequest; RollbackResponse
	ProbeStack    Route = "GET /miniswarm/stacks/{id}/domains"             // []DomainResponse
)

// HeaderRelease has the id of the release for which a request writes. The leader refuses the request if another release
// of the stack has begun since.
const HeaderRelease = "Miniswarm-Release"

// ReportInterval is how often a deployment reports that it goes on.
const ReportInterval = 10 * time.Second

// Stack is a stack with its history.
type Stack struct {
	Name string
	// Services are ordered by name, Releases by number.
	Services []StackService
	Releases []Release
	// Notes has the digests of the notes about the stack's files that the user has seen, as of the newest release.
	Notes []string `json:",omitempty"`
}

// StackService is a service of a stack.
type StackService struct{ ID, Name string }

// ReleaseUnchecked is shown for a release whose services ran, but whose domains were not probed.
const ReleaseUnchecked cluster.ReleaseState = "unchecked"

// Release is a deployment as clients see it; [cluster.Release] explains the fields. Found is set if no deployment made
// it: it records changes by other commands. Restores is the number of the release that a rollback has brought back.
type Release struct {
	ID       string
	Number   int
	Time     time.Time
	Found    bool   `json:",omitempty"`
	Restores int    `json:",omitempty"`
	Author   string `json:",omitempty"`
	State    cluster.ReleaseState
	Reason   string   `json:",omitempty"`
	Changes  []string `json:",omitempty"`
	// Withheld has the changes to project files that were not applied to their volumes.
	Withheld []cluster.WithheldEdit `json:",omitempty"`
	// OvertakenBy is set in the response to a report, if the stack's newest release is another one. It is its number.
	OvertakenBy int `json:",omitempty"`
}

// Origin says what has made the release, "" for a deployment.
func (r Release) Origin() string {
	switch {
	case r.Restores != 0:
		return "rollback to " + strconv.Itoa(r.Restores)
	case r.Found:
		return "made by other commands"
	}
	return ""
}

// BeginRequest begins a release.
type BeginRequest struct {
	// Services names the services in the files.
	Services []string `json:",omitempty"`
	// Once names the services whose exit others wait for. A rollback does not run them again.
	Once      []string             `json:",omitempty"`
	DependsOn []cluster.Dependency `json:",omitempty"`
	Freed     FreedBridges         `json:",omitzero"`
}

// ReleaseReport says how far a deployment has come. The response has the number 0 if the history does not keep the
// release, because it has changed nothing.
type ReleaseReport struct {
	// State is deploying, succeeded or failed; or interrupted, if the command ends without knowing the outcome.
	State cluster.ReleaseState
	// Reason says why it failed.
	Reason string `json:",omitempty"`
	// Written is set once all services are stored.
	Written bool `json:",omitempty"`
	// Unchecked is as in [ReleaseOutcome].
	Unchecked bool `json:",omitempty"`
	// Withheld has the changes to project files that were not applied to their volumes.
	Withheld []cluster.WithheldEdit `json:",omitempty"`
	// Notes has the digests of all notes that apply, in the last report.
	Notes []string `json:",omitempty"`
}

// DomainResponse is what a visitor gets at a domain of a stack.
type DomainResponse struct {
	URL, Service string
	// Status is 0 if no response came in time.
	Status int
	// Result describes what happened if the application sent no HTTP status. Status is then the closest one.
	Result string `json:",omitempty"`
	// Expected is the status with the last good release, or 0 if the newest release is good.
	Expected int `json:",omitempty"`
	// ReadyTimeout is how long the domain may be unavailable at the end of a deployment.
	ReadyTimeout time.Duration `json:"Patience"`
	// Restricted is set if Status is what a visitor gets who has passed basic auth or an IP allowlist.
	Restricted bool `json:"Guarded,omitempty"`
	// IsPort is set for a published HTTP port. Status and Expected are then 200 for any status below 500.
	IsPort bool `json:",omitempty"`
	// ExpectsTLS is set if the domain's port has responded to a TLS handshake.
	ExpectsTLS bool `json:",omitempty"`
}

// RollbackRequest brings back a release.
type RollbackRequest struct {
	// To is its number. 0 chooses the last one that succeeded before the newest.
	To int `json:",omitempty"`
	// Undo is the id of a release that has failed. The request is refused if another one has followed it.
	Undo   string `json:",omitempty"`
	DryRun bool   `json:",omitempty"`
	// InOrder leaves the services that have to wait for others to later requests. The command then reports as a
	// deployment does.
	InOrder bool `json:",omitempty"`
	// Continue is the id of such a rollback, and Ready names the services whose wait is over. Last is set if
	// no others wait.
	Continue string   `json:",omitempty"`
	Ready    []string `json:",omitempty"`
	Last     bool     `json:",omitempty"`
}

// RollbackResponse says what a rollback has changed.
type RollbackResponse struct {
	// To is the release that is brought back.
	To Release
	// Release is the new one. It is nil after a dry run, and if there was nothing to change.
	Release *Release `json:",omitempty"`
	// Changed has the services that are created or updated, Kept those that were right already, and Removed the names
	// of those that are removed. Services that would run again are in none of them.
	Changed, Kept []StackService `json:",omitempty"`
	Removed       []string       `json:",omitempty"`
	// Waiting says which services are still to be changed, and what they wait for.
	Waiting []cluster.Dependency `json:",omitempty"`
	// Unrestored names the services that would run again, and so keep another definition or one that has failed.
	Unrestored []string `json:",omitempty"`
	// Notes are sentences for people.
	Notes []string `json:",omitempty"`
	// Plan is the text of a dry run.
	Plan string `json:",omitempty"`
}
