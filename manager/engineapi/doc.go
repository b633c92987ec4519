// Package engineapi serves Docker's Engine API to the docker command, to Compose and to other tools.
//
// A [Server] has two handlers. [Server.Socket] serves the node's unix socket:
//
//   - the endpoints of the cluster: /swarm, /nodes, /services, /tasks, /secrets, /configs, and /networks with the scope
//     swarm;
//   - answers that merge the cluster's and the engine's part: /info, /version, /_ping, /events and /networks;
//   - miniswarm's own endpoints below /miniswarm;
//   - everything else, which is passed on to the local engine.
//
// [Server.Cluster] serves the endpoints of the cluster only, for requests that other managers forward to the leader.
// [Server.Run] publishes the events of the cluster. The endpoints reach the cluster through a [Manager].
//
// The leader answers the requests about the cluster; other managers forward them to the leader (leaderforward.go). On
// other machines they fail with Docker's error. Clients notice a change of leader only as a delay: a request is retried
// if it only reads, or has certainly not been carried out. Logs are merged by the manager that got the request, and
// continue when the leader changes.
//
// Status codes and error texts are those of Docker (swarm-semantics, section 10), because clients match on them. Tests
// compare them with a real Docker Swarm, and run the docker command against this API.
//
// What needs no server is below internal/admission, where the simulator and the page use it too: specs checks the
// specifications of services and networks, explain says why tasks are on their nodes, dryrun simulates a change, and
// jobs counts the completed tasks of jobs. Of the inner packages, localengine talks to the engine, apiversion reads
// the version of a request, and logs merges the logs of tasks.
package engineapi
