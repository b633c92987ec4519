package volumecopy

import (
	"errors"
	"io"
	"time"
)

// Path is where a node upgrades a request to a [Link]. The leader sends a [Request] on it, and waits for the
// [Response].
const Path = "/volume-copies"

// Op is a kind of request.
type Op string

// Requests that are the only one on their link.
const (
	OpInspect    Op = "inspect"
	OpActivate   Op = "activate"
	OpDiscard    Op = "discard"
	OpRemove     Op = "remove"
	OpRemoveCopy Op = "remove-copy"
)

// Requests that begin a conversation, each followed by its steps. An error ends the conversation, except in OpCapture.
// So do OpCommit and OpActivate.
const (
	OpSource  Op = "source"
	OpLearn   Op = "learn"   // reads data: what the target has
	OpSend    Op = "send"    // sends data: one pass
	OpCapture Op = "capture" // pauses the writers, and keeps their changes for the next pass
	OpConfirm Op = "confirm" // nobody has used the volume since OpSource

	OpTarget   Op = "target"
	OpDescribe Op = "describe" // sends data
	OpReceive  Op = "receive"  // reads data
	OpCommit   Op = "commit"   // the copy is complete

	OpImport Op = "import" // OpReceive and OpActivate follow

	OpExport   Op = "export"   // sends data
	OpContinue Op = "continue" // passes a barrier of a synchronized export
)

// Request has the arguments of an [Op].
type Request struct {
	Op Op
	Activation
	// Volumes are captured in one pause. Each has a conversation with the same ID. For an export, see [Export.With].
	Volumes []string `json:",omitempty"`
	// Standby says that the target or the export is the standby copy.
	Standby bool `json:"Spare,omitempty"`
	// Synchronized makes an export wait at each [Stage]. For Retry, see [Link.Continue].
	Synchronized bool `json:",omitempty"`
	Retry        bool `json:",omitempty"`
	// Unused says that no container may use the source.
	Unused bool `json:",omitempty"`
	// Directory is [Transfer.Directory].
	Directory string `json:",omitempty"`
	// Source describes the source to the target.
	Source Info `json:",omitzero"`
	// Copy describes the copy that is committed.
	Copy             Copy          `json:",omitzero"`
	MaxPause         time.Duration `json:",omitempty"`
	KeepOutsideLinks bool          `json:",omitempty"`
}

// Response is a response on a [Link]. It ends the request, unless it has Progress.
type Response struct {
	Progress *Progress `json:",omitempty"`
	Refusal  *Refusal  `json:",omitempty"`
	// Error is a failure that may pass.
	Error     string   `json:",omitempty"`
	Info      Info     `json:",omitzero"`
	Result    Result   `json:",omitzero"`
	Activated bool     `json:",omitempty"`
	Barrier   *Barrier `json:",omitempty"`
	// DirectoryGone is the result of [Client.RemoveOutdated].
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

// Report sends progress. A link that has failed also fails the work that is reported.
func (l *Link) Report(p Progress) { _ = l.Send(Response{Progress: &p}) }

// Await returns the response to a request. data and progress get what comes before it, and may be nil.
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
