// Package doctor implements the checks of 'miniswarm doctor': it finds the problems of a machine and its cluster, and
// gives a hint for each.
//
// This package makes the checks that need no daemon: disk, kernel, settings and engine. A running node adds what it
// knows about its session, certificates and peers, and the leader adds what concerns the cluster. All results are
// problems.Finding values, also the good ones, so that a user sees what was checked.
//
// Checks disturb nothing: they write one small file to measure the disk, and try the kernel in a network namespace of
// their own.
//
// Package node/internal/checkup has the checks of a running node and of the leader. Package node/health serves
// monitoring systems, without hints.
package doctor
