// Package transfer is the subsystem that moves, copies, exports and imports volumes. It has no code.
//
// The path of "miniswarm volume move", from the command to the disk:
//
//	cmd/miniswarm/internal/volume/move.go  sends the request, and follows the transfer
//	manager/engineapi/volumetransfers.go   hands it to the leader's volumetransfer.Coordinator
//	volumetransfer/preflight.go, move.go   refuse what is bound to fail, and store the transfer in raft
//	volumetransfer/movesteps.go            decides the next step: copy, wait, stop, finish, activate
//	volumetransfer/calls.go                makes the step's calls to the nodes
//	volumecopy/relay.go, link.go           relay the data between the streams that both nodes open to the leader
//	agent/leaderstreams.go                 gives a stream to the node's volumehost.Host
//	volumehost/source.go, target.go        read the volume, and write into a staging directory (staging.go)
//	internal/volume/treecopy               finds, writes and verifies the changed blocks
//	volumehost/activate.go                 makes the staging directory the engine's volume, by one rename
//
// A standby copy takes the same path. It stops no task: volumehost/pause.go pauses the writers for the last pass.
// Exports and imports go from volumearchive straight to volumecopy. What a failed transfer leaves is removed by the
// files garbagecollection.go, of the leader and of the node.
package transfer
