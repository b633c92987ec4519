// Package lb is a cluster's external load balancer: `miniswarm lb --listen :80 --to vm1:80,vm2:80,vm3:80`.
//
// The routing mesh responds on every node. But a client that uses the address of one node loses the service when that
// node fails, although other nodes still offer it. A [Balancer] gives clients one address that always works. It knows
// which nodes are alive, sends new connections only to them, and tries the next node at once when a connection fails.
//
// # The choice of a backend
//
// Checks mark a backend as down after Fall failures in a row, and as up after Rise successes. A check is a TCP
// connection, or an HTTP request if a path is configured. After a first failure checks are repeated quickly.
//
// Failed connections of clients also mark a backend as down: Fall failures in a row without a success for 250 ms. Only
// the checks mark it as up again. The 250 ms are needed because a live node forwards connections to replicas on all
// nodes. If one of these replicas fails, some connections through every node fail.
//
// The policy chooses among the backends that are up. The default takes two random backends and uses the one with less
// work. A backend that was not checked yet counts as up. If all backends are down, all are tried, because the checks
// may be wrong.
//
// A client's connection is tried on every backend in turn, in several rounds, until one accepts it or the retry timeout
// ([Config.Patience]) expires. A machine without power does not respond at all, so each attempt is limited by
// DialTimeout. It also ends as soon as the backend is marked down.
//
// # TCP mode
//
// The kernel copies the data (splice). Half-closed connections stay half-closed, resets are passed on, and idle
// connections stay open as long as both peers are alive. Data that was sent to a failed node cannot be repeated in this
// mode: the client's connection ends. It ends within seconds, and not after the kernel's default of about 15 minutes.
// Idle connections to backends are probed (PeerTimeout), and a backend that is marked down must acknowledge data
// quickly. If it is alive after all, its connections continue. With ProxyProtocol, backends learn the client's
// address.
//
// # HTTP mode
//
// Requests are balanced, not connections. A request can be retried safely if its method is GET, HEAD, OPTIONS or TRACE
// and it has no body. If its backend fails or is marked down before the client has seen a part of the response, the
// request is sent to another backend. Responses of up to 64 KiB are passed on only when they are complete. So clients
// lose nothing when a node fails. All other requests are retried only if they were certainly not sent.
//
// At most three backends may fail a request, so that a request that crashes its backend cannot crash them all. A
// request is canceled at most twice because a backend is slow. Backends find the client's address in X-Forwarded-For.
//
// # Start and shutdown
//
// [New] starts nothing. [Balancer.Run] listens and blocks until its context ends. Then it accepts no more clients, lets
// connections and requests finish within Grace, and closes the rest. It waits for all its goroutines. All methods are
// safe for concurrent use.
package lb
