package logretention

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"os"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/stream/tasklog"
)

// This file defines how the logs of removed containers are stored on a node: as compressed chunks that are appended to
// shared files. Each chunk's header has its time range, so that a query can skip it without decompressing it.

// chunkSize is how many bytes of lines are compressed together. A reader holds one chunk of each task that ran at the
// same time.
const chunkSize = 256 << 10

// chunk is a part of a task's log. In a file, it is one line of JSON and then its lines, as tasklog's frames in gzip.
type chunk struct {
	Task, Container string
	Slot            int
	OneOff          bool `json:",omitempty"`
	// Attempt tells two copies of a container's log apart. The daemon may have stopped before it removed the container.
	Attempt      uint32
	Number       int   // in the log
	First, Last  int64 // the earliest and the latest time of a line, in Unix nanoseconds
	Lines, Bytes int

	// The fields below are for reading.

	path, service string
	offset        int64 // of the lines
	skip          int   // lines before the tail
}

// encode returns the chunk as it is stored.
func (c chunk) encode(frames []byte, zip *gzip.Writer) []byte {
	var body bytes.Buffer
	zip.Reset(&body)
	_, _ = zip.Write(frames) // a buffer takes everything
	_ = zip.Close()
	c.Bytes = body.Len()
	header, _ := json.Marshal(c) // has only texts and numbers
	return append(append(header, '\n'), body.Bytes()...)
}

// scanChunks calls each for the chunks of a file. It ignores a last one that is being written, or that a crash cut off.
func scanChunks(r io.Reader, each func(chunk)) error {
	in := bufio.NewReader(r)
	for offset := int64(0); ; {
		var c chunk
		header, err := in.ReadSlice('\n')
		if err == nil {
			err = json.Unmarshal(header, &c)
		}
		if err == nil {
			_, err = in.Discard(c.Bytes)
		}
		switch {
		case err == io.EOF, err != nil && bytes.HasPrefix(header, []byte{0}): // a power cut may leave zeros
			return nil
		case err != nil:
			return err
		}
		c.offset = offset + int64(len(header))
		offset = c.offset + int64(c.Bytes)
		each(c)
	}
}

// lines reads the lines of a chunk.
func (c chunk) lines(unzip *gzip.Reader) (lines []protocol.LogMessage, err error) {
	f, err := os.Open(c.path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if err := unzip.Reset(io.NewSectionReader(f, c.offset, int64(c.Bytes))); err != nil {
		return nil, err
	}
	frames, err := io.ReadAll(unzip)
	task := &protocol.RemovedTask{ID: c.Task, ServiceID: c.service, Slot: c.Slot, OneOff: c.OneOff}
	for in := bytes.NewReader(frames); err == nil && in.Len() > 0; {
		var m protocol.LogMessage
		if m, err = tasklog.ReadLine(in); err == nil {
			m.Task = task
			lines = append(lines, m)
		}
	}
	return lines[min(c.skip, len(lines)):], err
}
