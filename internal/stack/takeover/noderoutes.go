package takeover

import (
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
)

// DiffTimeout limits a node's search for the files that containers have written. The engine reads whole images for it.
// The whole request must end within the 20 s that a manager allows.
const DiffTimeout = 12 * time.Second

// The routes of a node, which only the leader calls.
const (
	PathFind        = "/compose/find"    // api.ComposeQuery; []api.ComposeProject
	PathStop        = "/compose/stop"    // api.TakeOverRequest
	PathReturn      = "/compose/return"  // ReturnRequest; []string
	PathRestore     = "/compose/restore" // RestoreRequest; []api.RestoredProject
	PathUndoRestore = "/compose/retake"  // api.TakeOverRequest
)

// RestoreRequest follows a [ReturnRequest] once the whole stack is removed.
type RestoreRequest struct {
	ReturnRequest
	api.RestoreComposeRequest
}

// ReturnRequest gives anonymous volumes back to Compose, except for those of the stack's Remaining services.
type ReturnRequest struct {
	Stack     string
	Remaining []string
	// Moved has the volumes that have left the node, with the names of their present nodes.
	Moved map[string]string
	// NetworkIDs are those that the cluster still has.
	NetworkIDs []string
}
