package tasklog

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// maxRequest limits the size of a request.
const maxRequest = 64 << 10

// Source reads a task's log on its node, and calls each for every line. It is the handler for [Path].
type Source func(ctx context.Context, req protocol.LogRequest, each func(protocol.LogMessage) error) error

// ServeHTTP implements http.Handler.
func (read Source) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var req protocol.LogRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest)).Decode(&req); err != nil {
		http.Error(w, "cannot read the request for a log: "+err.Error(), http.StatusBadRequest)
		return
	}
	out := NewBatchWriter(w)
	defer out.Close()
	scratch := make([]byte, 0, 4<<10) // longer lines are rare, so their memory is not kept
	var task *protocol.RemovedTask
	err := read(r.Context(), req, func(m protocol.LogMessage) error {
		frames := scratch
		if m.Task != task {
			text, _ := json.Marshal(m.Task) // has only texts and a number
			task, frames = m.Task, appendFrame(frames, kindTask, protocol.LogMessage{Data: text})
		}
		_, err := out.Write(AppendLine(frames, m))
		return err
	})
	var end protocol.LogMessage
	if err != nil {
		end.Data = []byte(err.Error())
	}
	if r.Context().Err() == nil {
		_, _ = out.Write(appendFrame(scratch, kindEnd, end)) // fails only if the leader is gone
	}
}

// Configure makes the server of a stream accept the requests of a [Client], beside those in HTTP/1.
func Configure(s *http.Server) {
	s.Protocols = new(http.Protocols)
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true) // the stream is encrypted already
	s.HTTP2 = &http.HTTP2Config{MaxConcurrentStreams: MaxLogs}
}
