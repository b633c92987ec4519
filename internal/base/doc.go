// Package base contains the utilities that every subsystem may use. Its packages import nothing of this module but
// cluster.
//
// These are pure, so the planner may use them:
//
//   - statuscode has the sentences in the status of tasks and updates, and reads the details beside them.
//   - wallclock has the rules for times from a clock that was wrong.
//   - humanize formats sizes, counts and the arguments of suggested commands.
//   - timetext reads times and durations as people write them.
//   - textfile decodes the text files that users write.
//   - pathname compares paths, and translates between those of a client on Windows and those of nodes.
//   - filekind guesses whether a file is code, configuration or data.
//
// These touch the machine, the clock or goroutines:
//
//   - release names the version of this binary, and those of the nodes.
//   - safefile writes a file atomically, so that a crash leaves the old content or the new one.
//   - diskspace reports free disk space, and openfiles divides the daemon's file descriptors.
//   - screen prints to a terminal, and keeps users' text from controlling it.
//   - systemd queries this machine's units.
//   - retry computes backoff delays.
//   - pacing wakes loops, aligns their timers, and keeps a repeated failure from filling the log.
//   - keyderivation runs one scrypt at a time, and returns its memory.
//   - protoconflict lets two libraries register the same protobuf name.
package base
