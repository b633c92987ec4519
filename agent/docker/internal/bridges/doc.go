// Package bridges creates and removes the engine's bridge networks that stand for the cluster's networks on one node.
// Tasks and the data plane share one [Networks], which makes one change at a time.
//
// Its methods are public through an alias in package docker. [MakeLocal] is only for the controllers there, so it is a
// function.
package bridges
