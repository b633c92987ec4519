//go:build !linux

package openfiles

// Own returns the usual limit, because daemons run only on Linux.
func Own() Limit { return usual }
