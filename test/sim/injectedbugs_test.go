package sim

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
)

// expectViolation runs seeds of a world with an injected bug until one of the expected violations is found. It fails if
// no seed finds one.
//
// No new seeds: only some seeds provoke a bug, and these are known to.
func expectViolation(t *testing.T, o options, within int, violations ...string) {
	t.Helper()
	need.Time(t)
	t.Parallel()
	for o.seed = 1; o.seed <= uint64(within); o.seed++ {
		for _, found := range run(t, o).violations {
			for _, v := range violations {
				if strings.Contains(found, v) {
					t.Logf("caught by seed %d: %s", o.seed, found)
					return
				}
			}
		}
	}
	t.Errorf("%d seeds of a world with %+v did not show any of %q: the simulator does not detect the bug", within,
		o.bugs, violations)
}

// TestBrokenLogIsCaught: a store that acknowledges writes before they are on disk loses them when it is killed.
func TestBrokenLogIsCaught(t *testing.T) {
	expectViolation(t, options{bugs: injectedBugs{falseSync: true}, faults: []faultKind{blackout, blackout, kill, die}},
		12, "I1: ", "I3: ")
}

// TestBrokenAgentIsCaught: an agent that reports a running container as stopped causes two containers in one slot.
func TestBrokenAgentIsCaught(t *testing.T) {
	expectViolation(t, options{bugs: injectedBugs{earlyStop: true}, faults: []faultKind{exit, transfer}}, 6, "I4: ")
}

// TestBrokenInheritanceIsCaught: the same agent makes a replacement inherit the address of a container that still runs.
func TestBrokenInheritanceIsCaught(t *testing.T) {
	expectViolation(t, options{bugs: injectedBugs{earlyStop: true}, faults: []faultKind{exit, transfer}}, 12,
		"I9: two containers")
}

// TestBrokenReadsAreCaught: a manager that answers from its own replica without asking the others returns old data.
func TestBrokenReadsAreCaught(t *testing.T) {
	expectViolation(t, options{bugs: injectedBugs{staleReads: true}, faults: []faultKind{isolate, split, oneWay, flaky,
		slowDisk}}, 12, "I1: the history")
}

// TestBrokenJudgementIsCaught: a leader that receives replies in the name of dead members removes members that the
// quorum needs.
func TestBrokenJudgementIsCaught(t *testing.T) {
	expectViolation(t, options{bugs: injectedBugs{forged: heartbeatReplies}, faults: []faultKind{away}}, 16,
		"left without a majority")
}

// TestBrokenLearnersAreCaught: a member that votes before it has received the snapshot cannot continue.
func TestBrokenLearnersAreCaught(t *testing.T) {
	expectViolation(t, options{bugs: injectedBugs{forged: snapshotReplies}, faults: []faultKind{kill, flaky}}, 4,
		"log of this manager is inconsistent")
}

// TestBrokenPruneIsCaught: a deployment whose removals are lost succeeds with services of another version.
func TestBrokenPruneIsCaught(t *testing.T) {
	expectViolation(t, options{bugs: injectedBugs{lostRemovals: true}, stacks: true, faults: []faultKind{transfer}}, 12,
		"has not removed")
}

// TestBrokenExitCodesAreCaught: if every exit looks clean, a broken version succeeds.
func TestBrokenExitCodesAreCaught(t *testing.T) {
	expectViolation(t, options{bugs: injectedBugs{lostExitCodes: true}, stacks: true, faults: []faultKind{transfer}}, 24,
		"S2: ")
}
