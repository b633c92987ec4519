// Package doctor implements the checks of 'miniswarm doctor': it finds the problems of a machine and its cluster, and
// gives a hint for each.
//
// This package makes the checks that need no daemon: disk, kernel, settings and engine. A running node adds what it
// knows about its session, certificates and peers, and the leader adds what concerns the cluster. All results are
// [Finding]s, also the good ones, so that a user sees what was checked.
//
// Checks disturb nothing: they write one small file to measure the disk, and try the kernel in a network namespace of
// their own.
//
// Package node/internal/checkup has the checks of a running node and of the leader. Package node/health serves
// monitoring systems, without hints.
package doctor

import "github.com/miniswarm/miniswarm/internal/health/problems"

// Finding is the result of one check.
type Finding = problems.Finding

// Level is the severity of a finding.
type Level = problems.Level

// The levels.
const (
	Ok      = problems.Ok
	Warning = problems.Warning
	Failure = problems.Failure
)

// Report contains the findings of one node.
type Report = problems.Report

// Cluster contains the leader's findings about the cluster, and the reports of all nodes that responded.
type Cluster = problems.Cluster

// Good returns a finding that needs no action.
func Good(check, says string, args ...any) Finding { return problems.Good(check, says, args...) }

// Note returns a finding that needs no action, but that the user should see.
func Note(check, says string, args ...any) Finding { return problems.Note(check, says, args...) }

// Bad returns a warning. hint says what to do.
func Bad(check, hint, says string, args ...any) Finding {
	return problems.Bad(check, hint, says, args...)
}

// Broken returns a failure. hint says what to do.
func Broken(check, hint, says string, args ...any) Finding {
	return problems.Broken(check, hint, says, args...)
}

// Sort puts the worst findings first. Findings of one level keep their order.
func Sort(fs []Finding) { problems.Sort(fs) }

// Worst returns the worst level of all findings.
func Worst(fs ...[]Finding) Level { return problems.Worst(fs...) }
