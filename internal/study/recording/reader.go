package recording

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"net/http"
	"reflect"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/textfile"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// This file reads a recording, as 'miniswarm record' writes it, and rebuilds the cluster's state from it. A recording
// is a series of frames in JSON lines (format.go), each with what the leader saw and decided in one step. A full frame
// lists all objects, and the others only the changes.

var (
	// ErrCutOff ends a recording whose last frame is incomplete. The frames before it are good.
	ErrCutOff = errors.New("it is cut off in the middle of an entry")

	errEmpty       = errors.New("it is empty")
	errNoRecording = errors.New("this is not a recording; 'miniswarm record' writes one")
)

// Read yields the frames of a recording, which may be compressed with gzip. An error is the last thing that it yields.
func Read(r io.Reader) iter.Seq2[simulate.Frame, error] { return ReadAtMost(r, math.MaxInt64) }

// ReadAtMost is like Read, but fails after a number of bytes, counted without compression.
func ReadAtMost(r io.Reader, limit int64) iter.Seq2[simulate.Frame, error] {
	return func(yield func(simulate.Frame, error) bool) {
		rd, err := newReader(r, limit)
		for err == nil {
			var f simulate.Frame
			if f, err = rd.frame(); err == nil && !yield(f, nil) {
				return
			}
		}
		if errors.Is(err, errNoRecording) {
			yield(simulate.Frame{}, err)
		} else if !errors.Is(err, io.EOF) {
			yield(simulate.Frame{}, fmt.Errorf("cannot read the recording: %w", err))
		}
	}
}

type reader struct {
	lines *bufio.Scanner
	// number is that of the last line; unfinished is set if that line had no end.
	number     int
	unfinished bool
	state      *cluster.State
	templates  map[int]*template
}

func newReader(r io.Reader, limit int64) (*reader, error) {
	buffered := bufio.NewReader(r)
	r = buffered
	if magic, _ := buffered.Peek(2); string(magic) == "\x1f\x8b" {
		var err error
		if r, err = gzip.NewReader(buffered); err != nil {
			return nil, err
		}
	}
	r = http.MaxBytesReader(nil, io.NopCloser(r), limit)
	r = textfile.NewReader(r)
	rd := &reader{lines: bufio.NewScanner(r), templates: make(map[int]*template)}
	rd.lines.Buffer(nil, maxLine)
	searched := 0 // so that a long line, which arrives in pieces, is searched once
	rd.lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		if rd.unfinished = bytes.IndexByte(data[searched:], '\n') < 0; rd.unfinished && !atEOF {
			searched = len(data)
			return 0, nil, nil
		}
		searched = 0
		return bufio.ScanLines(data, atEOF)
	})
	return rd, nil
}

// decode reads the next line that is not empty.
func (r *reader) decode(v any) error {
	for r.lines.Scan() {
		if r.number++; len(bytes.TrimSpace(r.lines.Bytes())) == 0 {
			continue
		}
		switch err := json.Unmarshal(r.lines.Bytes(), v); {
		case err == nil:
			return nil
		case r.unfinished && r.excess() != nil:
			return r.excess()
		case errors.Is(err, errors.ErrUnsupported): // a value of a newer version
			return fmt.Errorf("line %d: %w", r.number, err)
		case r.state == nil:
			return errNoRecording
		case r.unfinished:
			return ErrCutOff
		default:
			return fmt.Errorf("line %d: the file is damaged: %w", r.number, err)
		}
	}
	if errors.Is(r.lines.Err(), io.ErrUnexpectedEOF) {
		return ErrCutOff
	}
	return cmp.Or(r.excess(), r.lines.Err(), io.EOF)
}

// excess returns an error if the recording is longer than the limit.
func (r *reader) excess() error {
	if e, ok := errors.AsType[*http.MaxBytesError](r.lines.Err()); ok {
		return fmt.Errorf("it has more than %d MiB; 'miniswarm ui' reads all of it", e.Limit>>20)
	}
	return nil
}

func (r *reader) frame() (simulate.Frame, error) {
	var l frameLine
	switch err := r.decode(&l); {
	case errors.Is(err, io.EOF) && r.state == nil:
		return simulate.Frame{}, errEmpty
	case err != nil:
		return simulate.Frame{}, err
	case l.Frame > formatVersion:
		return simulate.Frame{}, fmt.Errorf("its format (%d) is too new: use a newer miniswarm", l.Frame)
	case l.Frame < 1 || r.state == nil && !l.Full:
		return simulate.Frame{}, fmt.Errorf("line %d: %w", r.number, errNoRecording)
	case l.Full:
		r.state = cluster.NewState()
	}
	if l.Memory != nil {
		r.state.SetMemory(l.Memory)
	}
	f := simulate.Frame{
		Time: l.Time, Before: r.state.Snapshot(), Full: l.Full, Replayable: l.Replayable, Managers: l.Managers,
		Notes: l.Notes, Silent: l.Silent, Failures: l.Failures, Pass: l.Pass, Decisions: l.Decisions,
		Autoscaling: l.Autoscaling,
	}
	changed := make(map[objectKey]cluster.Object)
	for range l.Changes {
		var c changeLine
		if err := r.decode(&c); errors.Is(err, io.EOF) {
			return f, ErrCutOff
		} else if err != nil {
			return f, err
		}
		ev, err := r.apply(&c, f.Before, changed)
		if err != nil {
			return f, fmt.Errorf("line %d: %w", r.number, err)
		}
		f.Changes = append(f.Changes, ev)
	}
	modified := make(map[cluster.Kind]uint64)
	for _, k := range cluster.Kinds() {
		modified[k] = f.Before.Modified(k)
	}
	for _, ev := range f.Changes {
		modified[ev.Kind] = cmp.Or(ev.Index, l.Index)
	}
	r.state.RestoreIndex(l.Index, modified)
	if f.Snapshot = r.state.Snapshot(); f.Full {
		f.Before, f.Changes = f.Snapshot, nil
	}
	return f, nil
}

type objectKey struct {
	kind cluster.Kind
	id   string
}

// apply makes one change. changed has the objects that differ from the snapshot before the frame.
func (r *reader) apply(
	c *changeLine, before *cluster.Snapshot, changed map[objectKey]cluster.Object,
) (ev cluster.Event, err error) {
	i := slices.IndexFunc(cluster.Kinds(), func(k cluster.Kind) bool { return k.String() == c.Kind })
	if i < 0 {
		return ev, fmt.Errorf("unknown kind of object %q: the file is damaged or from a newer miniswarm", c.Kind)
	}
	ev.Kind, ev.Index = cluster.Kinds()[i], c.Index
	key := objectKey{ev.Kind, c.Removed}
	if c.Removed == "" {
		if ev.New, err = r.object(ev.Kind, c); err != nil {
			return ev, err
		}
		key.id = ev.New.ObjectID()
	}
	var again bool
	if ev.Old, again = changed[key]; !again {
		ev.Old = before.Object(key.kind, key.id)
	}
	changed[key] = ev.New
	switch {
	case ev.New == nil && ev.Old == nil:
		return ev, fmt.Errorf("the file is damaged: it removes %s %s, which it does not contain", key.kind, key.id)
	case ev.New == nil:
		ev.Action = cluster.Remove
		_, err = r.state.Apply(&cluster.Txn{Changes: []cluster.Change{cluster.RemoveOf(ev.Old)}}, c.Index)
		return ev, err
	case ev.Old == nil:
		ev.Action = cluster.Create
	default:
		ev.Action = cluster.Update
		// The orchestrator compares the addresses of two versions of a task by pointer.
		if t, ok := ev.New.(*cluster.Task); ok {
			if was := ev.Old.(*cluster.Task).NetworksAttachments; reflect.DeepEqual(was, t.NetworksAttachments) {
				t.NetworksAttachments = was
			}
		}
	}
	r.state.Restore(ev.New)
	return ev, nil
}

func (r *reader) object(k cluster.Kind, c *changeLine) (cluster.Object, error) {
	o, err := cluster.NewObject(k)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(c.Object, o); err != nil {
		return nil, err
	}
	if t, ok := o.(*cluster.Task); ok {
		if c.NewTemplate != nil {
			r.templates[c.Template] = c.NewTemplate
		}
		p := r.templates[c.Template]
		if p == nil {
			return nil, fmt.Errorf("the file is damaged: the settings of task %s are missing", t.ID)
		}
		p.fill(t)
	}
	return o, nil
}
