package dockercli

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"

	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/internal/api/advice"
)

// This file prints the output of "service logs" and "stack logs". The daemon sends Docker's multiplexed stream, in
// which a frame is an 8-byte header and a piece of output. A frame's "details" are key=value pairs that identify its
// task and node, from which the line's prefix is made.

// logFormat says how log lines are printed. Without color they look like those of "docker service logs".
type logFormat struct {
	raw, timestamps, details, noResolve, noTaskIDs, noTrunc, color bool
}

// logColors are the terminal's codes for the names of replicas. Red is left out, because it looks like an error.
var logColors = []int{36, 33, 32, 35, 34, 96, 93, 92, 95, 94}

// print prints the daemon's stream, in which each frame is "[TIMESTAMP ]DETAILS text".
func (f logFormat) print(stdout, stderr io.Writer, stream io.Reader) error {
	p := &logPrinter{logFormat: f, stream: stream, labels: map[string]*logLabel{}, colors: map[string]int{}}
	p.current = bufio.NewWriter(stdout)
	err := copyFrames(
		&logOutput{logPrinter: p, w: p.current}, &logOutput{logPrinter: p, w: bufio.NewWriter(stderr)}, p)
	return cmp.Or(err, p.current.Flush())
}

// copyFrames writes each frame of Docker's multiplexed format to its output. stdcopy.StdCopy does the same, but after
// one long line it moves as many bytes for every short one.
func copyFrames(stdout, stderr io.Writer, stream io.Reader) error {
	in := bufio.NewReaderSize(stream, 64<<10)
	var header [8]byte
	var frame bytes.Buffer
	for {
		_, err := io.ReadFull(in, header[:])
		if err == io.EOF {
			return nil
		}
		if frame.Reset(); err == nil {
			_, err = io.CopyN(&frame, in, int64(binary.BigEndian.Uint32(header[4:])))
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return advice.Add(fmt.Errorf("the output is incomplete: the connection to the daemon was lost: %w", err),
				"If 'miniswarm doctor' shows that the daemon is running, repeat the command.")
		}
		if err != nil {
			return fmt.Errorf("the output is incomplete: cannot read the logs from the daemon: %w", err)
		}
		switch stdcopy.StdType(header[0]) {
		case stdcopy.Stdout:
			_, err = stdout.Write(frame.Bytes())
		case stdcopy.Stderr:
			_, err = stderr.Write(frame.Bytes())
		default:
			err = errors.New(strings.TrimSpace(frame.String()))
		}
		if err != nil {
			return err
		}
	}
}

type logPrinter struct {
	logFormat
	stream  io.Reader
	current *bufio.Writer        // the output that was written last
	labels  map[string]*logLabel // by the details of a frame
	colors  map[string]int       // by replica
	width   int                  // of the longest name so far
}

// Read prints what has arrived before it waits for more.
func (p *logPrinter) Read(b []byte) (int, error) {
	if err := p.current.Flush(); err != nil {
		return 0, err
	}
	return p.stream.Read(b)
}

// logLabel is what stands before the lines of one task.
type logLabel struct {
	name, details string
	width         int // of the name without its color
}

func (p *logPrinter) label(details []byte) *logLabel {
	if l := p.labels[string(details)]; l != nil {
		return l
	}
	values := map[string]string{}
	var shown []string
	for pair := range strings.SplitSeq(string(details), ",") {
		text, _ := url.QueryUnescape(pair)
		key, value, _ := strings.Cut(text, "=")
		switch values[key] = value; {
		case strings.HasPrefix(key, "miniswarm."):
		case p.raw:
			shown = append(shown, pair)
		case !strings.HasPrefix(key, "com.docker.swarm.") || !strings.HasSuffix(key, ".id"):
			shown = append(shown, text)
		}
	}
	service, node := values["com.docker.swarm.service.id"], values["com.docker.swarm.node.id"]
	if !p.noResolve {
		service, node = values["miniswarm.service.name"], cmp.Or(values["miniswarm.node.name"], node)
	}
	replica, id := service+"."+values["miniswarm.task.slot"], "."+values["com.docker.swarm.task.id"]
	if p.noTaskIDs {
		id = ""
	} else if !p.noTrunc {
		id = fmt.Sprintf("%.13s", id)
	}
	l := &logLabel{name: replica + id + "@" + node, details: strings.Join(shown, ",")}
	l.width, p.width = len(l.name), max(p.width, len(l.name))
	if key := replica + "@" + node; p.color {
		p.colors[key] = cmp.Or(p.colors[key], logColors[len(p.colors)%len(logColors)])
		l.name = fmt.Sprintf("\x1b[%dm%s\x1b[0m", p.colors[key], l.name)
	}
	p.labels[string(details)] = l
	return l
}

// logOutput is standard output or standard error.
type logOutput struct {
	*logPrinter
	w    *bufio.Writer
	open *logLabel // the task whose last line has no end yet
}

// Write prints one frame.
func (o *logOutput) Write(frame []byte) (int, error) {
	if o.current != o.w { // both outputs may be the same terminal
		if err := o.current.Flush(); err != nil {
			return 0, err
		}
		o.current = o.w
	}
	var stamp []byte
	if o.timestamps {
		stamp = frame[:bytes.IndexByte(frame, ' ')+1]
	}
	details, text, _ := bytes.Cut(frame[len(stamp):], []byte(" "))
	l := o.label(details)
	if o.open != l {
		if o.open != nil {
			o.w.WriteByte('\n')
		}
		if o.timestamps {
			o.w.Write(stamp)
		}
		if !o.raw {
			fmt.Fprintf(o.w, "%s%*s    | ", l.name, o.width-l.width, "")
		}
		if o.details {
			o.w.WriteString(l.details + " ")
		}
	}
	if o.open = l; bytes.HasSuffix(text, []byte("\n")) {
		o.open = nil
	}
	_, err := o.w.Write(text) // also returns the errors of the writes above
	return len(frame), err
}
