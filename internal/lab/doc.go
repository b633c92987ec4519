// Package lab runs several real hosts on one Linux machine, to study a cluster and to test one.
//
// A host has its own network namespace with an address, its own mount, pid, uts and ipc namespaces, its own /run, /etc
// and /sys, its own Docker Engine with a disk, and its own miniswarm daemon. All hosts share the machine's kernel, so
// three of them boot in seconds.
//
//	machine (.1) --- veth --- switch namespace: br0 (.2, registry :5000)
//	                            |-- vm1 (.11)   namespaces, dockerd, miniswarm daemon
//	                            |-- vm2 (.12)
//	                            `-- vm3 (.13)
//
// That is the network "lan". On "cloud", the switch routes instead, and each host also has a public interface.
//
// The bridge has its own namespace. The machine's firewall would otherwise filter bridged frames where br_netfilter is
// loaded. Removing the namespace removes all ports of the bridge.
//
// # Small hosts
//
// Options.Memory, Options.HostCPUs and Options.DiskSpeed make each host a small machine. They outlast faults and
// reboots. The limits are those of one cgroup, which has the host's containers, and a group for each of its programs.
//
// # Failure injection
//
//   - Power failure: [Lab.Fail] removes the network port first, so that no peer receives a FIN or RST from dying
//     sockets. Then it kills the first process of the host, and with it the whole pid namespace: engine, containers
//     and daemon. [Lab.Start] boots the same disk with the same address.
//   - Network: [Lab.Cut] switches the port off. [Lab.Lose] drops some or all frames in one direction between two
//     hosts. [Lab.Heal] ends both.
//   - Processes: [Lab.KillDaemon] and [Lab.KillEngine] kill one process and leave the containers running.
//     [Lab.PauseDaemon] and [Lab.PauseEngine] stop it with SIGSTOP. [Lab.Pause] freezes the whole host, [Lab.Starve]
//     limits its CPU time. [Lab.Resume] ends them.
//   - Disk, where the daemon's state has its own file system (Options.DiskMiB): [Lab.FillDisk] until [Lab.FreeDisk],
//     and [Lab.HangDisk] or [Lab.SlowDisk] until [Lab.Resume]. In [Lab.Fail], it loses what was not synced.
//   - [Lab.Move] changes a host's address, [Lab.Copy] clones a host, [Lab.SetClock] changes the date that a daemon
//     sees.
//
// Tests add delay, filters and other MTUs with package internal/testkit/labnet.
//
// # State
//
// Everything about a lab is in one directory, /var/lib/miniswarm-lab/NAME by default: lab.json, and for each host its
// disk, sockets and logs. Every call reads lab.json and locks what it changes, so several commands can work on one lab.
// Processes are recorded with their start time and the machine's boot id, so a recycled pid is never killed.
//
// The names of all kernel objects follow from the directory, and every process carries it in its environment.
// [Remove] uses both to remove what a killed run left, with or without lab.json.
//
// # Concurrency
//
// All methods may be called from several goroutines and several processes at once. Operations on one host wait for
// each other; operations on different hosts run side by side.
package lab
