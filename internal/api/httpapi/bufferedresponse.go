package httpapi

import (
	"bytes"
	"maps"
	"net/http"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// BufferedResponse is a ResponseWriter that keeps a short response.
type BufferedResponse struct {
	header http.Header
	Status int
	Body   bytes.Buffer
}

// NewBufferedResponse returns an empty response with the status 200.
func NewBufferedResponse() *BufferedResponse {
	return &BufferedResponse{header: http.Header{}, Status: http.StatusOK}
}

func (a *BufferedResponse) Header() http.Header         { return a.header }
func (a *BufferedResponse) Write(p []byte) (int, error) { return a.Body.Write(p) }
func (a *BufferedResponse) WriteHeader(status int) {
	if status >= http.StatusOK { // 1xx responses precede the final one
		a.Status = status
	}
}

// Message returns the text of an error, or "" for another response.
func (a *BufferedResponse) Message() string { return a.Refusal().Message }

// Refusal returns the error in the response. It has no message and no code if the response is not an error.
func (a *BufferedResponse) Refusal() *apierror.Error {
	return apierror.Read(a.Status, a.Body.Bytes(), "")
}

// SendTo sends the response to the client.
func (a *BufferedResponse) SendTo(w http.ResponseWriter) {
	maps.Copy(w.Header(), a.header)
	w.WriteHeader(a.Status)
	_, _ = w.Write(a.Body.Bytes()) // fails only if the client is gone
}
