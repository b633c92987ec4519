package volumecopy

import (
	"errors"
	"fmt"
)

// Headroom stays free on a disk that takes a copy. Containers and perhaps the cluster's log need it.
const Headroom = 16 << 20

// Code is the cause of a [Refusal].
type Code string

// The causes of refusals.
const (
	TooOld      Code = "too-old"      // the node's version does not know the request
	Unsupported Code = "unsupported"  // see [Info.Unsupported]
	NoVolume    Code = "no-volume"    // the source has no such volume
	NoSpace     Code = "no-space"     // the disk is full, or would be
	InUse       Code = "in-use"       // containers that use the volume run
	HasData     Code = "has-data"     // the volume on the target has data
	NotWhole    Code = "not-whole"    // there is no complete copy to activate
	OtherVolume Code = "other-volume" // the standby copy was made of another volume of the name
	TooBusy     Code = "too-busy"     // the volume changes too fast for a short pause
	Busy        Code = "busy"         // another transfer, export or import has the volume
	Discarded   Code = "discarded"    // the transfer was discarded on this node
	BadArchive  Code = "bad-archive"  // an import's archive is damaged or unsafe
	OutsideLink Code = "outside-link" // a symbolic link in an import's archive leads out of the volume
	Failed      Code = "failed"       // files cannot be read or written
)

// Refusal is a node's response that will be the same if the call is repeated at once. All other errors of a [Client]
// mean that a node or its engine was not reached, and that the call may or may not have had its effect.
type Refusal struct {
	// Node is the id of the node that refuses. The message calls it "the node".
	Node    string `json:"-"`
	Code    Code
	Message string
}

func (r *Refusal) Error() string { return r.Message }

// Refuse returns a [Refusal].
func Refuse(code Code, format string, args ...any) error {
	return &Refusal{Code: code, Message: fmt.Sprintf(format, args...)}
}

// CodeOf returns the code of a [Refusal], and "" for other errors.
func CodeOf(err error) Code {
	if r, ok := errors.AsType[*Refusal](err); ok {
		return r.Code
	}
	return ""
}

// Compatible returns a [Refusal] if the files of a volume on one node cannot be copied to the other.
func Compatible(from, to Info) error {
	switch {
	case from.Unsupported != "":
		return Refuse(Unsupported, "on the source, %s", from.Unsupported)
	case from.Directory.CannotRead != "":
		return Refuse(Unsupported, "on the source, %s", from.Directory.CannotRead)
	case to.Unsupported != "":
		return Refuse(Unsupported, "on the target, %s", to.Unsupported)
	case to.Directory.CannotArrive != "":
		return Refuse(Unsupported, "on the target, %s", to.Directory.CannotArrive)
	case from.Remap != to.Remap:
		return Refuse(Unsupported, "the engines of the two nodes differ in --userns-remap (%q and %q), so the files "+
			"would have the wrong owners; give both engines the same range of ids", from.Remap, to.Remap)
	}
	return nil
}
