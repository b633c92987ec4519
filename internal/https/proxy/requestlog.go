package proxy

import (
	"bufio"
	"cmp"
	"net"
	"net/http"
	"time"

	"github.com/miniswarm/miniswarm/internal/https/requestlog"
)

// clientLeft is the status that nginx has made common for a request whose client did not wait.
const clientLeft = 499

// statusWriter notes the status of a response.
type statusWriter struct {
	http.ResponseWriter
	status int
}

func (w *statusWriter) WriteHeader(status int) {
	if status >= http.StatusOK {
		w.status = status
	}
	w.ResponseWriter.WriteHeader(status)
}

// Hijack and Unwrap are for http.ResponseController.
func (w *statusWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.status = http.StatusSwitchingProtocols
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// logRequest adds the request to the HTTP access log of a service, when its response has ended.
func (d *delivery) logRequest(serviceID string, w *statusWriter, began time.Time) {
	d.proxy.requests.Add(serviceID, requestlog.Entry{
		Client: d.client.String(), User: d.user, Method: d.r.Method, Host: d.name, Target: targetURI(d.r),
		Status: cmp.Or(w.status, clientLeft), Seconds: float64(time.Since(began).Microseconds()) / 1e6, Replica: d.task,
	})
}

// TakeLog returns the requests that have been logged since its last call.
func (p *Proxy) TakeLog() []requestlog.Batch { return p.requests.Take() }
