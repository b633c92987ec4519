// Package api has what miniswarm adds to Docker's Engine API: the routes below /miniswarm/ and their bodies.
// docs/reference/api.md describes them. routes.go has [Route] and most routes; a subject with bodies of its own, such
// as images or releases, has a file with both.
//
// A request takes this path:
//
//  1. A command in cmd/miniswarm calls internal/client/daemonclient, which connects to the daemon's socket.
//  2. manager/engineapi/routes.go leads the route to its handler. If only the leader can respond,
//     manager/engineapi/leaderforward.go passes the request on.
//  3. The handler reads the request and writes the response with package httpapi, in the way of Docker's API. The
//     admission subsystem validates a change, and package raftstore stores it.
//  4. A refusal is an error of package apierror: Docker's status and text, and a reason from its reasons.go. The
//     constructors in httpapi/apierror.go add the gRPC codes that Swarm has in its texts.
//  5. Back in the command, package advice adds a hint.
//
// Commands also share timeout, which implements --timeout, and tasklist, which lists tasks by filters.
package api
