// Package stack is the subsystem for Compose projects and their deployments. It has no code.
//
// The path of "miniswarm stack deploy", from the command to the disk:
//
//	internal/client/deploy/gather.go        collects the facts, in the steps below
//	inputfile                               reads YAML and env files within limits
//	compose/load.go, specs.go               check and merge the Compose files, and convert them into specs
//	takeover, composehost                   find the same project under Docker Compose, and replace it
//	projectfiles/decide.go, pack.go         decide what becomes of each bind mount, and pack the files to send
//	internal/image/imagestore               keeps those archives on the managers, as it keeps images
//	grouping/assign.go                      forms the placement groups, when the leader checks the stack
//	manager/engineapi/releases.go           begins a release on the leader
//	releases/record.go, deploylock.go       record its specs in raft, and refuse the writes of an overtaken one
//	internal/client/deploy/plan.go          computes the refusals, notes and changes from the facts
//	internal/client/deploy/apply.go         creates and updates the stack's objects through the Engine API
//	manager/engineapi/internal/servicetable describes the result on the leader, for the command to print
//	agent/docker/projectmounts.go           asks for a task's mounts before its container is created
//	projectmounts/store.go, volumes.go      unpack the archives on the node, and fill new volumes with them
//	projectmounts/edits.go                  brings a directory's later edits to its volume
//	replicastore                            keeps a replica's anonymous volumes and writable files on the node
//
// releases/outcome.go decides how a release ends, with the probes that siteprobe sends and domaincheck compares.
// releases/rollback.go brings back the specs of an earlier release, and needs no Compose file.
package stack
