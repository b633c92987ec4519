// Package upstream is the HTTP client of a reverse proxy: it forwards the requests of a net/http server to backends.
// The proxy of domains and `miniswarm lb --http` share it. Which backend gets a request is for them to decide:
//
//	req, ok := upstream.Begin(w, r, options)
//	for {
//		err := req.Send(ctx, choose())
//		if err == nil {
//			req.Answer()
//			return
//		}
//		if !req.Repeatable() && !upstream.Unsent(err) {
//			...
//		}
//	}
//
// Backends are spoken to in HTTP/1.1, by the request's own goroutine: http.Transport has two more for each connection,
// and hides the connection. Decision 14 in docs/decisions has the measurements. Only gRPC, which needs HTTP/2, uses an
// http.Transport.
//
// Nothing limits how long a request takes, or how long a backend whose machine is alive may send nothing.
package upstream
