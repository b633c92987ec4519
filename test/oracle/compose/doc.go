// Package compose compares miniswarm with Docker Compose. The files in testdata/project run under Compose on one engine
// and under "miniswarm stack deploy" on three nodes. Every container runs the program in ./probe, which reports what a
// process can observe.
//
// After each stage, such as a crash or a release, the reports become facts. A fact states a relation and contains no
// address or ID, so it can be equal on both systems. A fact that is not equal is printed like this:
//
//	STAGE: TOPIC: SUBJECT | VALUE UNDER COMPOSE | VALUE UNDER MINISWARM
//
// Either fix such a difference, or give it a row in docs/reference/compose-differences.md and a pattern in
// testdata/differences.txt. The tests fail on a difference without a row, and on a row or pattern without a difference.
//
//	MINISWARM_LAB=1 MINISWARM_LAB_ENGINE=28.5 go test ./test/oracle/compose -all -facts /tmp/facts.txt
//
// The mount matrix is a generated stack with a cell for each kind of mount and each way to use it (cells_test.go).
// After the comparison, its cluster goes through drains, power losses and a recovery, which Compose does not have. To
// run some of its cells, add:
//
//	-run TestAgainstCompose/mounts -cells 'tmpfs|named-volume-pair'
//
// Without -all, only the first start and the crash of peers.yaml and a sample of the matrix are compared.
package compose
