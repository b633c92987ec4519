// Package takeover decides what a deployment does about the same project under Docker Compose. It does no I/O.
//
//	internal/client/deploy/takeover.go     asks the leader for the project, in every deployment
//	manager/engineapi/takeover.go          asks the nodes, and hides from a deploy key what is not its stack's
//	composehost/find.go                    describes the containers and networks
//	takeover/conflicts.go                  finds what the project shares with the stack
//	takeover/decide.go, data.go            refuse, or plan the steps of --take-over
//	takeover/compare.go                    compares what runs with what would run, with the next four files
//	  inputfiles.go, images.go, otherwriters.go, writtenfiles.go
//	composehost/stop.go                    performs them, after the leader has made the nodes pull the images
//	internal/stack/replicastore/loans.go   moves the data of anonymous volumes to the replicas, and back
//	takeover/networks.go                   decides which of the project's networks are removed
//	composehost/record.go, restore.go      record what the takeover changes, and restore it after "stack rm --wait"
//	takeover/restore.go, wayback.go        decide whether that is safe, and word the commands
//	composehost/undorestore.go             undoes it if the stack returns instead of Compose
//	internal/client/deploy/goback.go       goes back after a removal, or a failure with --rollback-on-failure
//
// A takeover adds only a derived label to the specs (hostname.go), so the next deployment is an ordinary one.
package takeover
