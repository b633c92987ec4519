// Package base contains the utilities that every subsystem may use. Its packages import nothing of this module but
// cluster.
//
// These are pure, so the planner may use them:
//
//   - nodename returns a node's display name, and nodeleft marks one that has left.
//   - statuscode has the sentences in the status of tasks and updates, and reads the details beside them.
//   - tasktime says when a task got its state, and how long a new task is watched by default.
//   - wallclock has the rules for times from a clock that was wrong.
//   - silence says when so many nodes are unreachable that the leader doubts itself.
//   - stacklabel has the label that names an object's stack.
//   - bytesize and plural format sizes and counts.
//   - shellword quotes the arguments of suggested commands.
//   - timetext reads times and durations as people write them.
//   - localpath translates between the paths of a client on Windows and those of nodes.
//   - subpath tests whether one path contains another.
//
// These touch the machine, the clock or goroutines:
//
//   - release names the version of this binary, and those of the nodes.
//   - safefile writes a file atomically, so that a crash leaves the old content or the new one.
//   - diskspace reports free disk space, and openfiles divides the daemon's file descriptors.
//   - screen prints to a terminal, and keeps users' text from controlling it.
//   - systemd queries this machine's units.
//   - enginedial connects to a Docker Engine.
//   - retry computes backoff delays, wakeup wakes a loop, and logthrottle keeps a repeated failure from filling the
//     log.
//   - keyderivation runs one scrypt at a time, and returns its memory.
//   - beat makes periodic loops wake at the same moments.
//   - protoconflict lets two libraries register the same protobuf name.
package base
