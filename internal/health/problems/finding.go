package problems

import "fmt"

// Level is the severity of a finding.
type Level string

const (
	// Ok needs no action.
	Ok Level = "ok"
	// Warning is about something that works, but should not stay as it is.
	Warning Level = "warning"
	// Failure is about something that does not work.
	Failure Level = "failure"
)

// Finding is the result of one check.
type Finding struct {
	// Check is the constant name of the check, one or two words: "disk", "clock", "quorum".
	Check string
	Level Level
	// Says is the message, with its numbers.
	Says string
	// Cure is the hint that tells the user what to do, or "". The name is part of the API.
	Cure string `json:",omitempty"`
	// Notable is set if the finding is shown along with the problems, although its level is Ok.
	Notable bool `json:",omitempty"`
	// Subject names what has failed, for programs, such as "node/ID". It stays the same while Says changes. A warning
	// or note with a subject is in the [List], like a failure.
	Subject string `json:",omitempty"`
	// Object is the id of the node or service to look at, if there is one.
	Object string `json:",omitempty"`
	// TimedOut is set if the check ran out of time, so that its result is unknown.
	TimedOut bool `json:",omitempty"`
}

// About returns the finding with a subject.
func (f Finding) About(subject string) Finding {
	f.Subject = subject
	return f
}

// At returns the finding with the id of a node or service.
func (f Finding) At(id string) Finding {
	f.Object = id
	return f
}

// Pass returns a finding that needs no action.
func Pass(check, says string, args ...any) Finding {
	return Finding{Check: check, Level: Ok, Says: fmt.Sprintf(says, args...)}
}

// Note returns a finding that needs no action, but that the user should see.
func Note(check, says string, args ...any) Finding {
	return Finding{Check: check, Level: Ok, Says: fmt.Sprintf(says, args...), Notable: true}
}

// Warn returns a warning. hint says what to do.
func Warn(check, hint, says string, args ...any) Finding {
	return Finding{Check: check, Level: Warning, Cure: hint, Says: fmt.Sprintf(says, args...)}
}

// Fail returns a failure. hint says what to do.
func Fail(check, hint, says string, args ...any) Finding {
	return Finding{Check: check, Level: Failure, Cure: hint, Says: fmt.Sprintf(says, args...)}
}
