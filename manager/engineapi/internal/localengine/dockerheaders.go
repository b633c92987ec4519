package localengine

import (
	"net/http"
	"time"
)

// WithHeaders adds the headers of Docker's responses to every response.
func (e *Engine) WithHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if e.info.needsPing(time.Now()) {
			_, _ = e.Ping(r.Context()) // without a response, defaults are used
		}
		hw := &headerWriter{ResponseWriter: w, info: &e.info}
		next.ServeHTTP(hw, r)
		if !hw.written {
			hw.info.addHeaders(hw.Header()) // the server writes the status itself
		}
	})
}

// headerWriter adds missing headers just before the status is written. Responses of the engine have the headers
// already.
type headerWriter struct {
	http.ResponseWriter
	info    *engineInfo
	written bool
}

// WriteHeader implements http.ResponseWriter.
func (w *headerWriter) WriteHeader(status int) {
	w.info.addHeaders(w.Header())
	w.written = w.written || status >= http.StatusOK
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *headerWriter) Write(p []byte) (int, error) {
	if !w.written {
		w.WriteHeader(http.StatusOK)
	}
	return w.ResponseWriter.Write(p)
}

// FlushError is called by http.ResponseController.
func (w *headerWriter) FlushError() error {
	if !w.written {
		w.WriteHeader(http.StatusOK)
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap returns the wrapped writer for http.ResponseController.
func (w *headerWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
