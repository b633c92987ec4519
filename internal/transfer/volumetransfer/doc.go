// Package volumetransfer moves volumes between nodes and keeps standby copies, on the leader; see
// docs/volumes.md.
//
// A transfer is a state in raft, see [cluster.VolumeTransfer], so a new leader repeats the step that it finds. A move
// has these steps:
//
//	copy      the data travels while it is in use, and the target pulls the images
//	wait      running jobs end
//	stop      the hold is set: the orchestrator stops the volume's users, and keeps their replacements waiting
//	finish    what has changed is copied and verified
//	activate  the copy becomes the target's Docker volume, which does not count as current data yet
//
// One transaction then marks the source as outdated and ends the hold. Until that switch the source has the only
// current data, and every failure ends the hold. After it, the target has. A move from a copy has no step finish, and
// a standby copy has only the step copy.
//
// The decisions are pure functions: movesteps.go has the steps, ending.go what an end changes, garbagecollection.go the
// removal of leftovers, and schedule.go the renewals. preflight.go checks requests, with move.go, restore.go,
// standbycopy.go and drain.go. A [Coordinator] runs the transfers (transferloop.go): it makes the calls to the nodes,
// see package volumecopy, and commits what was decided. [Simulated] models the nodes.
package volumetransfer
