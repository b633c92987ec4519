package logs

import (
	"bufio"
	"encoding/binary"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// The streams of Docker's multiplexed format.
const (
	streamStdout = 1
	streamStderr = 2
	streamSystem = 3
)

// timestampLayout is RFC 3339 with nine digits of the fraction, so that all timestamps have the same length.
const timestampLayout = "2006-01-02T15:04:05.000000000Z07:00"

// Writer writes log lines in Docker's format (swarm-semantics, 10.6). The lines of a task with a TTY are written as
// they are. All others are framed: {stream, 0, 0, 0, length as 4 bytes big-endian} and the text. A Writer is for one
// goroutine.
type Writer struct {
	w       *bufio.Writer
	send    func() error
	query   Query
	tty     bool
	scratch []byte
}

// NewWriter returns a Writer to w. send flushes w to the client.
func NewWriter(w io.Writer, send func() error, q Query, tty bool) *Writer {
	return &Writer{w: bufio.NewWriterSize(w, 32<<10), send: send, query: q, tty: tty}
}

// line writes a line of a task: [timestamp ][details ]text. node is nil if it was removed.
func (l *Writer) line(t *cluster.Task, node *cluster.Node, m protocol.LogMessage) error {
	stream := byte(streamStdout)
	if m.Stream == "stderr" {
		stream = streamStderr
	}
	if stream == streamStdout && !l.query.Stdout || stream == streamStderr && !l.query.Stderr {
		return nil
	}
	b := l.scratch[:0]
	if l.query.Timestamps {
		b = append(m.Timestamp.UTC().AppendFormat(b, timestampLayout), ' ')
	}
	if l.query.Details {
		b = append(l.appendDetails(b, t, node, m.Details), ' ')
	}
	l.scratch = b
	// Docker's clients become slow after a large frame. A line with a prefix must be one frame, because they parse it.
	for len(b) == 0 && len(m.Data) > longLine {
		if err := l.frame(stream, nil, m.Data[:longLine]); err != nil {
			return err
		}
		m.Data = m.Data[longLine:]
	}
	return l.frame(stream, b, m.Data)
}

// appendDetails appends the ids of the line's node, service and task, and the details from the node, sorted by key.
// Clients that show the names of tasks and nodes need the ids.
func (l *Writer) appendDetails(b []byte, t *cluster.Task, node *cluster.Node, fromNode string) []byte {
	start := len(b)
	add := func(key, value string) { b = append(append(b, key...), url.QueryEscape(value)...) }
	add("com.docker.swarm.node.id=", t.NodeID)
	add(",com.docker.swarm.service.id=", t.Owner())
	if !l.query.Merged {
		add(",com.docker.swarm.task.id=", refOf(t))
	} else {
		add(",com.docker.swarm.task.id=", t.ID)
		if node != nil {
			add(",miniswarm.node.name=", node.Description.Hostname)
		}
		add(",miniswarm.service.name=", t.ServiceAnnotations.Name)
		slot := strconv.Itoa(t.Slot)
		if t.OneOff != nil {
			slot = t.SlotName()
		}
		add(",miniswarm.task.slot=", slot)
	}
	if fromNode == "" {
		return b
	}
	details := strings.Split(string(b[start:])+","+fromNode, ",")
	slices.Sort(details)
	return append(b[:start], strings.Join(details, ",")...)
}

// systemError writes an error into the stream. Clients show the error and stop reading.
func (l *Writer) systemError(text string) error {
	return l.frame(streamSystem, nil, []byte("Error grabbing logs: "+text+"\n"))
}

func (l *Writer) frame(stream byte, prefix, text []byte) error {
	if !l.tty {
		head := [8]byte{stream}
		binary.BigEndian.PutUint32(head[4:], uint32(len(prefix)+len(text)))
		if _, err := l.w.Write(head[:]); err != nil {
			return err
		}
	}
	_, _ = l.w.Write(prefix) // the next write returns the same error
	_, err := l.w.Write(text)
	return err
}

// flush sends all lines to the client.
func (l *Writer) flush() error {
	if err := l.w.Flush(); err != nil {
		return err
	}
	return l.send()
}
