// Package doctor finds out what is wrong with a machine and its cluster, and what to do about it.
//
// This package makes the checks that need no daemon: disk, kernel, settings and engine. A running node adds what it
// knows about its session, certificates and peers, and the leader adds what concerns the cluster. All results are
// [Finding]s, also the good ones, so that a user sees what was checked.
//
// Checks disturb nothing: they write one small file to measure the disk, and try the kernel in a network namespace of
// their own.
//
// Package node/internal/checkup has the checks of a running node and of the leader. Package node/health answers
// monitors, without advice.
package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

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

// rank orders levels, the worst first.
var rank = map[Level]int{Failure: 0, Warning: 1, Ok: 2}

// Finding is the result of one check.
type Finding struct {
	// Check is the constant name of the check, one or two words: "disk", "clock", "quorum".
	Check string
	Level Level
	// Says is the result, with its numbers.
	Says string
	// Cure says what to do, "" if there is nothing to do.
	Cure string `json:",omitempty"`
	// Notable is set if the finding is shown along with the problems, although its level is Ok.
	Notable bool `json:",omitempty"`
	// Subject names what has failed, for programs, such as "node/ID". It stays the same while Says changes. A warning
	// with a subject is notified like a failure.
	Subject string `json:",omitempty"`
}

// About returns the finding with a subject.
func (f Finding) About(subject string) Finding {
	f.Subject = subject
	return f
}

// Report contains the findings of one node.
type Report struct {
	NodeID   string `json:",omitempty"` // "" on a machine that is part of no cluster
	Hostname string
	// Role is manager or worker, "" on a machine that is part of no cluster.
	Role     string `json:",omitempty"`
	Version  string
	Time     time.Time
	Findings []Finding
}

// Cluster contains the leader's findings about the cluster, and the reports of all nodes that answered.
type Cluster struct {
	Findings []Finding
	Nodes    []Report
}

// Good returns a finding that needs no action.
func Good(check, says string, args ...any) Finding {
	return Finding{Check: check, Level: Ok, Says: fmt.Sprintf(says, args...)}
}

// Note returns a finding that needs no action, but that the user should see.
func Note(check, says string, args ...any) Finding {
	return Finding{Check: check, Level: Ok, Says: fmt.Sprintf(says, args...), Notable: true}
}

// Bad returns a warning. cure says what to do.
func Bad(check, cure, says string, args ...any) Finding {
	return Finding{Check: check, Level: Warning, Cure: cure, Says: fmt.Sprintf(says, args...)}
}

// Broken returns a failure. cure says what to do.
func Broken(check, cure, says string, args ...any) Finding {
	return Finding{Check: check, Level: Failure, Cure: cure, Says: fmt.Sprintf(says, args...)}
}

// Sort puts the worst findings first. Findings of one level keep their order.
func Sort(fs []Finding) {
	slices.SortStableFunc(fs, func(a, b Finding) int { return cmp.Compare(rank[a.Level], rank[b.Level]) })
}

// Worst returns the worst level of all findings.
func Worst(fs ...[]Finding) Level {
	worst := Ok
	for _, list := range fs {
		for _, f := range list {
			if rank[f.Level] < rank[worst] {
				worst = f.Level
			}
		}
	}
	return worst
}
