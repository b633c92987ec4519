package scheduler

// Hopeless is the former name of [UnmatchableConstraints].
//
// Deprecated: use [UnmatchableConstraints].
func Hopeless(exprs []string) []string { return UnmatchableConstraints(exprs) }

// Verdict is the former name of [FilterResult].
//
// Deprecated: use [FilterResult].
type Verdict = FilterResult

// NodeVerdict is the former name of [NodeResult].
//
// Deprecated: use [NodeResult].
type NodeVerdict = NodeResult
