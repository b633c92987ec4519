// Package taskfiles stores the files that the engine mounts into a task's container: secrets and configs on a tmpfs,
// and /etc/hosts on disk.
//
// The methods of [Files] are public through an alias in package docker. [Write] and [Exist] are only for its
// controllers, so they are functions.
package taskfiles
