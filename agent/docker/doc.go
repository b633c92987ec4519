// Package docker runs tasks on a Docker Engine.
//
// # Parts
//
// A [Controller] moves one task through its life, with one file for each step: prepare.go, start.go, wait.go and
// stop.go. Every step may be repeated, because an object that exists already counts as success. So the agent and the
// engine may restart at any time.
//
//   - hooks.go lists in order what preparing and starting do.
//   - runtime.go has what the controllers of a node share, and inspect.go records the state of a container.
//   - container.go translates a task to the engine's configuration of a container.
//   - firsthealth.go and readiness.go decide when a new container counts as running.
//   - pull.go pulls images. processes.go and sockets.go ask the kernel about a container, without the engine.
//
// [engineclient.Engine] lists what controllers need from an engine. [engineclient.Adapter] implements it for a real
// one, and package fake for tests.
//
// Larger parts that do not depend on a controller are other packages. The client of the engine's API is in
// internal/engine. Package bridges creates the engine's networks, and package namespaces acts inside a container's
// namespaces.
//
// # Secrets and configs
//
// The secrets and configs of a task are files. secretfiles.go expands their templates, and taskfiles.go writes
// them to a directory in memory, [Files], before the container is created. The engine mounts them into the container.
//
// # Errors
//
// If the engine does not respond, the task has not failed: the error matches [ErrUnavailable], and the caller repeats
// the step. The same is true for [ErrOccupied] and [ErrVolumeInUse], which mean that an old network or container must
// go first. Missing objects match errdefs.ErrNotFound, and names in use errdefs.ErrConflict
// (github.com/containerd/errdefs). All other errors are refusals in the engine's own words, and end the task.
//
// # Events
//
// A [Watcher] follows the engine's events for the containers of one node. It wakes the controllers concerned, which
// then inspect their containers. Nothing is polled per container. After an interruption of the event stream all
// controllers are woken, and the watcher's epoch tells them that they may have missed events.
//
// # Without the engine
//
// [Presence] knows whether the engine is there. While it is not, controllers poll the processes of their containers
// ([Processes]), and stop them by signals if they must (withoutengine.go).
//
// # Names and labels
//
// Containers have Swarm's names (service.slot.task) and labels (com.docker.swarm.*). Networks have the labels
// [LabelNetworkNode] and [LabelNetworkID]. Objects with another node's label, or without a label, are never touched. So
// several agents may use one engine. Only one of them has a data plane, and may reclaim addresses (see
// [Networks.Make]).
package docker
