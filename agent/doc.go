// Package agent is the worker in every node. It holds a session with the leader, runs the node's tasks on the Docker
// Engine, reports their status, and applies the routing table to the data plane.
//
// # Parts
//
// [Agent.Run] starts all parts and waits for them.
//
//   - findleader.go finds the leader and opens the next session when one ends. Package leaderconn opens the
//     connections. unresponsiveleader.go keeps the session with an unresponsive leader until there is a new one.
//   - session.go exchanges messages with the leader. It never waits for the engine: heartbeats, acknowledgements and
//     incoming messages continue while the engine is slow.
//   - nodestate.go has this node's object and networks, secrets.go the secrets and configs of its tasks. Secrets are
//     kept in memory only, and on a tmpfs as files for containers.
//   - worker.go keeps one runner for each task. A runner (runner.go) is a goroutine that moves its task one step at a
//     time. A pure function chooses the step (taskstep; swarm-semantics.md, 2.3), and a docker.Controller performs it.
//   - unhealthy.go takes a container that fails its health check out of the routes before it is stopped.
//   - revived.go kills a container that was started again after its task had ended.
//   - statusreport.go keeps the latest status of every task until the leader has stored it.
//   - Package dataplane merges routing updates into one table and applies it. It does not depend on the engine.
//   - Package taskdb saves what the agent needs after a restart.
//   - networkattach.go attaches containers that belong to no service to networks of the cluster, for example those of
//     docker run. attachedcontainers.go and attachmenttask.go remove the attachment when the container is gone.
//   - leaderstreams.go opens streams on which the leader sends HTTP requests. engineaccess.go serves them: commands in
//     a task's container, and copying files.
//   - replicavolumes.go makes volumes of a replica's anonymous volumes and writable files, with package replicastore.
//   - keepalive.go and reboot.go announce that the daemon stops.
//   - cleanup.go removes containers, files and networks that are no longer needed.
//
// # Independence from the managers
//
// The agent stops no container because a manager cannot be reached. It saves its tasks on disk. After a restart it
// finds their containers by name and label and continues, with or without managers. A container is stopped only if its
// task has ended or is to be shut down, or if a complete list of this node's tasks omits the task. Before the first
// such list the agent removes no unknown container. It never touches containers without this node's label.
//
// If the engine does not respond, the agent tells the leader, and follows the processes of its containers itself. A
// task fails only if its process has exited.
//
// # Differences to Docker Swarm
//
//   - Stopping the agent stops no container.
//   - If a service's container exited with code 0 while the engine or the machine was shutting down, the task
//     counts as failed. So the restart condition on-failure starts it again. For jobs exit code 0 always counts as
//     success.
//   - If a container cannot be stopped, its task keeps running until it can. Swarm marks such a task as failed, and may
//     start its replacement at the same time.
package agent
