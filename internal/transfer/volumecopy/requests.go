package volumecopy

import (
	"errors"
	"io"
	"time"

	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file defines the protocol with which the leader moves, copies, exports and imports volumes. The leader opens a
// [Link] to a node and sends requests, and the node responds. A conversation is a series of requests on one link, about
// one volume. A pass is one round of incremental copying: it carries what has changed since the previous pass.

// Path is the HTTP path at which a node upgrades a connection to a [Link].
const Path = "/volume-copies"

// Op is the operation that a [Request] asks the node to perform.
type Op string

// Operations that need only one request and one response.
const (
	OpInspect    Op = "inspect"     // returns the volume's size, containers and standby copy
	OpActivate   Op = "activate"    // turns a complete copy into the node's Docker volume
	OpDiscard    Op = "discard"     // cancels a transfer on its target, and deletes the staged files
	OpRemove     Op = "remove"      // deletes the Docker volume
	OpRemoveCopy Op = "remove-copy" // deletes the standby copy
	OpExpiring   Op = "expiring"    // lists the unused volumes that may expire
	OpExpire     Op = "expire"      // like OpRemove for one of those, unless it was used
)

// Operations of conversations. The first of each group below opens a conversation, and the others are its steps. A
// conversation ends after OpCommit, OpActivate or an error. Only a step that is refused as [TooBusy] leaves it open.
const (
	OpSource  Op = "source"  // makes the node the source of a transfer
	OpLearn   Op = "learn"   // the source reads the target's file index, to skip what is already there
	OpSend    Op = "send"    // the source sends one pass
	OpCapture Op = "capture" // the source pauses writing containers, and saves their changes for the next pass
	OpConfirm Op = "confirm" // the source checks that no container has used the volume since OpSource

	OpTarget   Op = "target"   // makes the node the target of a transfer
	OpDescribe Op = "describe" // the target sends the index of the files that it has, for OpLearn
	OpReceive  Op = "receive"  // the target reads one pass, or the tar archive of an import
	OpCommit   Op = "commit"   // the target records its copy as complete

	OpImport Op = "import" // begins the import of a tar archive; OpReceive and OpActivate follow

	OpExport   Op = "export"   // the node sends the volume as a tar archive
	OpContinue Op = "continue" // resumes an export that waits for other nodes, see [Barrier]
)

// Request has the arguments of an [Op].
type Request struct {
	Op Op
	Activation
	// Volumes lists the volumes that OpCapture reads during one pause of their containers. Each needs an open OpSource
	// conversation with the same transfer ID. For OpExport, see [Export.With].
	Volumes []string `json:",omitempty"`
	// For OpExpiring, Volumes has those that replicas need, and Adopted those that have become named volumes.
	Adopted []string `json:",omitempty"`
	// Standby is set if the request is for making or exporting a standby copy.
	Standby bool `json:"Spare,omitempty"`
	// Synchronized makes an export wait at each [Stage] for the exports on other nodes. For Retry, see [Link.Continue].
	Synchronized bool `json:",omitempty"`
	Retry        bool `json:",omitempty"`
	// Unused requires that no running container uses the source volume, as in the last pass of a move.
	Unused bool `json:",omitempty"`
	// Paths has the host data among the request's volumes.
	Paths []HostPath `json:",omitempty"`
	// Source describes the source to the target.
	Source Info `json:",omitzero"`
	// Copy describes the copy that is committed.
	Copy             Copy          `json:",omitzero"`
	MaxPause         time.Duration `json:",omitempty"`
	KeepOutsideLinks bool          `json:",omitempty"`
}

// Response is a node's reply to a [Request]. One with Progress or Barrier is an interim reply, and more follow.
type Response struct {
	Progress *Progress `json:",omitempty"`
	Refusal  *Refusal  `json:",omitempty"`
	// Error is a transient failure: unlike after a Refusal, a retry may succeed.
	Error     string               `json:",omitempty"`
	Info      Info                 `json:",omitzero"`
	Result    Result               `json:",omitzero"`
	Activated bool                 `json:",omitempty"`
	Barrier   *Barrier             `json:",omitempty"`
	Expiring  replicadata.Expiring `json:",omitzero"`
	// DirectoryGone reports whether the volume's host directory is gone after [Client.RemoveOutdated].
	DirectoryGone bool `json:",omitempty"`
}

// Reply ends a request with a response or an error.
func (l *Link) Reply(a Response, err error) error {
	if r, ok := errors.AsType[*Refusal](err); ok {
		a = Response{Refusal: &Refusal{Code: r.Code, Message: err.Error()}}
	} else if err != nil {
		a = Response{Error: err.Error()}
	}
	return l.Send(a)
}

// Report sends progress. It ignores errors, because a broken link also fails the operation itself.
func (l *Link) Report(p Progress) { _ = l.Send(Response{Progress: &p}) }

// Await waits for the response to a request. Meanwhile it writes incoming data to data, and passes progress reports to
// progress. Both may be nil.
func (l *Link) Await(data io.Writer, progress func(Progress)) (Response, error) {
	for {
		var a Response
		switch err := l.Receive(&a, data); {
		case err != nil:
			return a, err
		case a.Refusal != nil:
			return a, a.Refusal
		case a.Error != "":
			return a, errors.New(a.Error)
		case a.Progress == nil:
			return a, nil
		case progress != nil:
			progress(*a.Progress)
		}
	}
}

// Feed sends the data that produce writes, and returns the response. If the other side refuses early, the link ends and
// produce's writes fail.
func (l *Link) Feed(produce func(io.Writer) error, progress func(Progress)) (a Response, err error) {
	responded := make(chan struct{})
	go func() {
		defer close(responded)
		if a, err = l.Await(nil, progress); err != nil {
			l.cancel(err)
		}
	}()
	failed := produce(l)
	if failed == nil {
		failed = l.EndData()
	}
	if failed != nil {
		l.cancel(failed) // the cause of Await's error, unless the response came first
	}
	<-responded
	if err == nil {
		err = failed
	}
	return a, err
}
