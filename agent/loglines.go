package agent

import (
	"bufio"
	"bytes"
	"cmp"
	"io"
	"time"

	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/stream/tasklog"
)

// An engine stores a long line as several entries of 16 KiB, of which only the last has a line break. It sends each
// entry as "TIMESTAMP text", or with details as "TIMESTAMP DETAILS text". The entries of a line have the same time.

// maxLogEntry is more than any log driver puts into one entry.
const maxLogEntry = 1 << 20

// readLines calls each for every line of a log that an engine sends with timestamps. It returns the number of entries.
// each must not keep the text.
func readLines(log io.Reader, tty, details bool, each func(protocol.LogMessage) error) (entries int, err error) {
	stdout := &lineJoiner{line: protocol.LogMessage{Stream: "stdout"}, details: details, each: each}
	stderr := &lineJoiner{line: protocol.LogMessage{Stream: "stderr"}, details: details, each: each}
	if tty {
		scan := bufio.NewScanner(log)
		scan.Buffer(nil, 2*maxLogEntry)
		scan.Split(splitEntries)
		for err == nil && scan.Scan() {
			_, err = stdout.Write(scan.Bytes())
		}
		err = cmp.Or(err, scan.Err())
	} else {
		_, err = stdcopy.StdCopy(stdout, stderr, log) // writes one entry at a time
	}
	if err == nil {
		err = cmp.Or(stdout.flush(), stderr.flush())
	}
	return stdout.entries + stderr.entries, err
}

// splitEntries splits the log of a container with a terminal, which has no frames. An entry ends with a line break, or
// where its timestamp comes again.
func splitEntries(data []byte, atEOF bool) (n int, entry []byte, err error) {
	n = bytes.IndexByte(data, '\n') + 1
	line := data[:cmp.Or(n, len(data))]
	if _, text, ok := cutTimestamp(line); ok {
		stamp := line[:len(line)-len(text)]
		if i := bytes.Index(text, stamp); i >= 0 {
			n = len(stamp) + i
		}
	}
	cannotGrow := atEOF || len(data) >= maxLogEntry
	if n == 0 && cannotGrow {
		n = len(data)
	}
	if n == 0 {
		return 0, nil, nil
	}
	return n, data[:n], nil
}

func cutTimestamp(entry []byte) (at time.Time, text []byte, ok bool) {
	stamp, text, ok := bytes.Cut(entry, []byte(" "))
	if !ok || at.UnmarshalText(stamp) != nil {
		return time.Time{}, entry, false
	}
	return at, text, true
}

// lineJoiner joins the entries of one stream to lines.
type lineJoiner struct {
	details bool
	each    func(protocol.LogMessage) error
	line    protocol.LogMessage // the incomplete line
	entries int
}

// Write takes one entry.
func (j *lineJoiner) Write(entry []byte) (int, error) {
	j.entries++
	at, text, ok := cutTimestamp(entry)
	if ok && len(j.line.Data) == 0 {
		j.line.Timestamp = at
	}
	if ok && j.details {
		if details, rest, ok := bytes.Cut(text, []byte(" ")); ok { // an empty word if there are none
			j.line.Details, text = string(details), rest
		}
	}
	j.line.Data = append(j.line.Data, text...)
	if bytes.HasSuffix(text, []byte("\n")) || len(j.line.Data) >= tasklog.MaxLine {
		return len(entry), j.flush()
	}
	return len(entry), nil
}

func (j *lineJoiner) flush() error {
	line := j.line
	if len(line.Data) == 0 {
		return nil
	}
	if j.line.Data = line.Data[:0]; len(line.Data) > maxLogEntry {
		j.line.Data = nil
	}
	return j.each(line)
}
