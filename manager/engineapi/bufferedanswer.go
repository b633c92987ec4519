package engineapi

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
)

// bufferedAnswer is a ResponseWriter that keeps a short answer.
type bufferedAnswer struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func newBufferedAnswer() *bufferedAnswer {
	return &bufferedAnswer{header: http.Header{}, status: http.StatusOK}
}

func (a *bufferedAnswer) Header() http.Header         { return a.header }
func (a *bufferedAnswer) Write(p []byte) (int, error) { return a.body.Write(p) }
func (a *bufferedAnswer) WriteHeader(status int) {
	if status >= http.StatusOK { // 1xx answers precede the final one
		a.status = status
	}
}

// message returns the text of an error, or "" for another answer.
func (a *bufferedAnswer) message() string {
	var e struct{ Message string }
	_ = json.Unmarshal(a.body.Bytes(), &e)
	return e.Message
}

// sendTo sends the answer to the client.
func (a *bufferedAnswer) sendTo(w http.ResponseWriter) {
	maps.Copy(w.Header(), a.header)
	w.WriteHeader(a.status)
	_, _ = w.Write(a.body.Bytes()) // fails only if the client is gone
}
