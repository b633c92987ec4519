// Package tasklog carries the logs of tasks from an agent to the leader, apart from the session and its heartbeats.
//
// All logs of a node share one stream, on which each log is an HTTP/2 request. HTTP/2 has flow control for each
// request: a slow reader slows down its own log only, and the leader buffers little of it.
package tasklog

import (
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

const (
	// Path is where an agent serves logs on a stream. The body of the POST request is a [protocol.LogRequest].
	Path = "/logs"
	// MaxLine is the length after which a line is sent in pieces. Only the last piece ends with a line break.
	MaxLine = 16 << 20
	// MaxLogs is how many logs of a node can be read at a time. Further requests wait.
	MaxLogs = 4000
)

// The response is a series of frames: kind (1 byte), time in Unix nanoseconds (8), length of the details (4), length of
// the text (4), details, text. kindStdout and kindStderr carry a log line. kindEnd marks the last frame, whose text is
// an error, or empty.
const (
	kindEnd = iota
	kindStdout
	kindStderr
	kindTask // only in the response to a request for retained logs: the text is the next lines' task, in JSON

	headerSize = 17
)

// AppendLine appends the frame of a line, without its task.
func AppendLine(b []byte, m protocol.LogMessage) []byte {
	if m.Stream == "stderr" {
		return appendFrame(b, kindStderr, m)
	}
	return appendFrame(b, kindStdout, m)
}

// ReadLine reads what AppendLine has written.
func ReadLine(r io.Reader) (protocol.LogMessage, error) {
	_, m, err := readFrame(r)
	return m, err
}

func appendFrame(b []byte, kind byte, m protocol.LogMessage) []byte {
	var nanos int64
	if !m.Timestamp.IsZero() {
		nanos = m.Timestamp.UnixNano()
	}
	b = binary.BigEndian.AppendUint64(append(b, kind), uint64(nanos))
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Details)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Data)))
	return append(append(b, m.Details...), m.Data...)
}

func readFrame(r io.Reader) (kind byte, m protocol.LogMessage, err error) {
	var header [headerSize]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return 0, m, err
	}
	details := int64(binary.BigEndian.Uint32(header[9:]))
	size := details + int64(binary.BigEndian.Uint32(header[13:]))
	if kind = header[0]; kind > kindTask || size > 2*MaxLine {
		return 0, m, SourceError(fmt.Sprintf("the node sent damaged log data (type %d, %d bytes); "+
			"check that it runs the same version of miniswarm as the managers", kind, size))
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return 0, m, err
	}
	m.Stream, m.Details, m.Data = "stdout", string(body[:details]), body[details:]
	if kind == kindStderr {
		m.Stream = "stderr"
	}
	if nanos := int64(binary.BigEndian.Uint64(header[1:])); nanos != 0 {
		m.Timestamp = time.Unix(0, nanos).UTC()
	}
	return kind, m, nil
}
