// Command prime is the example service of miniswarm. It finds prime numbers by trial division, so that every request
// takes CPU time and one small container is soon overloaded.
//
//	GET /primes?start=A&end=B   a JSON list of the primes in [A, B]
//	GET /docs                   a page with a form: the primes, and which replica found them
//	GET /metrics                metrics for Prometheus: number, duration and number in flight of requests
//	GET /healthz                200, or 503 while the service stops
//
// Every response has the header X-Replica with the host name, which in a container is the container's short id. It
// shows how requests are spread over the replicas. Errors are JSON with a 4xx status: {"error": "..."}.
//
// # Overload
//
// Only as many requests compute at a time as the process has threads for (GOMAXPROCS). The others wait in line, and
// after three seconds they get status 503. So an overloaded replica keeps serving as many requests as it can.
//
// # Settings
//
//	PORT    the TCP port, 8000 if unset
//	DRAIN   how long to accept requests after SIGTERM, as a Go duration, 1s if unset
//	GRACE   how long requests in flight may then take to finish, 8s if unset; DRAIN + GRACE should stay below the time
//	        after which the engine kills the container (10 s unless stop_grace_period says otherwise)
//
// # Stopping
//
// On SIGTERM or SIGINT the service turns /healthz to 503 and keeps serving, asking clients to close their connections,
// for DRAIN: load balancers notice and send new connections elsewhere meanwhile. Then it closes its listener, lets
// the requests in flight finish within GRACE, and exits 0. A second signal ends it at once.
//
// # The image
//
// The image holds nothing but this binary. `prime -healthcheck` requests /healthz from the service in its container and
// exits 0 or 1; it replaces the shell and curl that a health check would otherwise need.
package main
