package api

// The routes of the way back to Docker Compose. {id} is the stack's name.
const (
	RestoreCompose Route = "POST /miniswarm/stacks/{id}/restore-compose" // RestoreComposeRequest; []RestoredProject
	// UndoRestoreCompose undoes RestoreCompose, unless the project has started since. It stops and lends nothing.
	UndoRestoreCompose Route = "POST /miniswarm/stacks/{id}/retake-compose" // TakeOverRequest
)

// RestoreComposeRequest restores the networks and restart policies of the projects that a removed stack took over.
type RestoreComposeRequest struct {
	// Start has the ids of containers to start afterward, in order. Later ones wait for those in AwaitHealthy.
	Start, AwaitHealthy []string
}

// RestoredProject is the result for one project.
type RestoredProject struct {
	ComposeProject
	// Problem says why it was not restored or started.
	Problem  string   `json:",omitempty"`
	Warnings []string `json:",omitempty"`
}

// FreedBridges are the network devices that a takeover will remove from a node. Only simulations rely on them.
type FreedBridges struct {
	NodeID  string
	Devices []string
}
