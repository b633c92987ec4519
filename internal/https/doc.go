// Package https is the subsystem for domains: it gives a service a hostname, a TLS certificate and a reverse proxy on
// every node. It has no code.
//
// From "service create --domain" to the disk:
//
//  1. The command writes the label cluster.LabelDomain, the only stored form. internal/network/domain reads it, and
//     internal/admission/specs/domains.go refuses what cannot work.
//  2. On the leader, package certificates plans a certificate for each name (plan.go), decides when it is due
//     (renewal.go) and orders it (order.go). Each step, the key and the chain go into the Raft log.
//  3. The dispatcher sends each node the certificates (manager/dispatcher/domaincertificates.go) and the replicas
//     (manager/dispatcher/meshdomains.go). Nodes keep both in memory only.
//  4. Package proxyhost makes a table of them (table.go), and gives it to a process that outlives the daemon
//     (supervisor.go, child.go).
//
// From a client to a replica, in that process:
//
//  1. Package proxy terminates TLS (serve.go), finds the route (routes.go), chooses a replica (choose.go), and retries
//     on another one if that is safe (delivery.go). While the only replica is replaced, requests wait (handover.go).
//  2. internal/stream/upstream sends the request and passes the response on. "miniswarm lb --http" uses it too.
//  3. The proxy's counts go back through proxyhost to the agent, and join the samples of internal/metrics.
//
// A domain's rules, such as basic auth, the IP allowlist, redirects and the error page for maintenance mode, are labels
// too. Package rules reads them on the leader, and they travel with the certificates. The proxy applies them
// (rules.go), with package htpasswd for basic auth and package requestlog for the HTTP access log. Package restriction
// keeps deploy keys and automatic rollbacks from weakening what an administrator has set.
package https
