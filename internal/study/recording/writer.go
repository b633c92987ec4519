package recording

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// Writer writes a recording as JSON lines (format.go). A frame has what the leader saw and decided in one step. The
// first frame must be full, listing all objects. The others have only changes, so none may be left out.
type Writer struct {
	out       *bufio.Writer
	encoder   *json.Encoder
	mask      masker
	templates map[templateKey]int
	memory    *cluster.Memory // of the last frame
}

// templateKey is equal for tasks that share their template in memory.
type templateKey struct {
	service    string
	version    uint64
	container  *swarm.ContainerSpec
	placement  *swarm.Placement
	attachment *swarm.NetworkAttachmentSpec
	endpoint   *swarm.Endpoint
}

// NewWriter returns a writer that masks private values with the key, or with a random one if key is empty.
func NewWriter(w io.Writer, key []byte) *Writer {
	if len(key) == 0 {
		key = []byte(rand.Text())
	}
	out := bufio.NewWriterSize(w, 64<<10)
	return &Writer{out: out, encoder: json.NewEncoder(out), mask: key, templates: make(map[templateKey]int)}
}

// MaskAlike gives all private values the same mask, so that a reader who can set a value cannot find it elsewhere.
// Such frames cannot be replayed.
func (w *Writer) MaskAlike() { w.mask = nil }

// Write writes one frame completely.
func (w *Writer) Write(f simulate.Frame) error {
	if err := w.write(&f); err != nil {
		return fmt.Errorf("cannot write the recording: %w", err)
	}
	return nil
}

func (w *Writer) write(f *simulate.Frame) error {
	changes := f.Changes
	if f.Full {
		changes = nil
		for _, k := range cluster.Kinds() {
			if k == cluster.KindAccess || k == cluster.KindBaseline { // no recorded decision depends on them
				continue
			}
			for o := range f.Snapshot.Objects(k) {
				changes = append(changes, cluster.Event{Kind: k, New: o})
			}
		}
	}
	var newMemory *cluster.Memory
	if m := cmp.Or(f.Before, f.Snapshot).Memory(); m != w.memory || f.Full && m != nil {
		w.memory, newMemory = m, cmp.Or(m, &cluster.Memory{})
	}
	err := w.encoder.Encode(frameLine{
		Frame: formatVersion, Time: f.Time, Index: f.Snapshot.Index(), Changes: len(changes), Full: f.Full,
		Replayable: f.Replayable, Managers: f.Managers, Notes: f.Notes, Silent: f.Silent, Failures: f.Failures,
		Pass: f.Pass, Decisions: maskReasons(f.Decisions), Autoscaling: f.Autoscaling, Memory: newMemory,
	})
	if err != nil {
		return err
	}
	for _, ev := range changes {
		if err := w.writeChange(ev); err != nil {
			return err
		}
	}
	return w.out.Flush()
}

func (w *Writer) writeChange(ev cluster.Event) (err error) {
	line := changeLine{Kind: ev.Kind.String(), Index: ev.Index}
	if ev.New == nil {
		line.Removed = ev.ID()
	} else if line.Object, err = json.Marshal(w.mask.object(ev.New)); err != nil {
		return err
	}
	if t, ok := ev.New.(*cluster.Task); ok {
		key := templateKey{
			t.ServiceID, t.SpecVersion.Index, t.Spec.ContainerSpec, t.Spec.Placement, t.Spec.NetworkAttachmentSpec, t.Endpoint,
		}
		if line.Template = w.templates[key]; line.Template == 0 {
			if len(w.templates) == maxTemplates {
				clear(w.templates)
			}
			line.Template, line.NewTemplate = len(w.templates)+1, w.mask.template(t)
			w.templates[key] = line.Template
		}
	}
	return w.encoder.Encode(line)
}
