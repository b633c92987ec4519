package archive

import (
	"errors"
	"io"
	"slices"
	"strings"
)

// This file lets a backup retry volumes, although its stream cannot be rewound. The writer invalidates a copy with a
// discard mark, the empty file NAME~discarded, and writes the next copy to NAME~retry/. A batch is a set of volumes
// that are captured and retried together. A part is one item of the backup, and ends with a seal, its checksum
// (doc.go).

// ErrDiscarded ends a copy of a volume that must not be used. The backup is intact, and another copy may follow.
var ErrDiscarded = errors.New("this copy of the volume was discarded during the backup")

func (v Volume) discardMark() string { return strings.TrimSuffix(v.Dir, "/") + "~discarded" }

// retried returns the next copy. In the same directory, tar would mix the files of both.
func (v Volume) retried() Volume {
	v.Dir = strings.TrimSuffix(v.Dir, "/") + "~retry/"
	return v
}

// Discard invalidates what was written of the current batch, also after an error of [Writer.Volume]. It returns the
// volumes for the next attempt.
func (w *Writer) Discard(batch []Volume) ([]Volume, error) {
	next := slices.Clone(batch)
	for n, v := range slices.Backward(w.begun) { // an interrupted copy is the last
		i := slices.IndexFunc(batch, func(b Volume) bool { return b.Dir == v.Dir })
		if i < 0 {
			break
		}
		part := v.discardMark()
		if w.open {
			part = v.Dir
		}
		if err := w.copy(zeroReader{}, w.remaining); err != nil {
			return nil, err
		}
		w.write(newFile(v.discardMark(), 0).encode())
		if err := w.seal(part); err != nil {
			return nil, err
		}
		next[i], w.begun = v.retried(), w.begun[:n]
	}
	return next, nil
}

type zeroReader struct{}

func (zeroReader) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// Volumes returns the volumes that Next has returned, without the copies that were discarded since.
func (r *Reader) Volumes() []Volume { return slices.Clone(r.volumes) }

// Discarded reports whether a copy that Next has returned is known to be discarded.
func (r *Reader) Discarded(v Volume) bool {
	return !slices.ContainsFunc(r.volumes, func(valid Volume) bool { return valid.Dir == v.Dir })
}

// discard reads the seal of the part that ends with the mark of v.
func (r *Reader) discard(v Volume, part string) error {
	e, err := r.nextInPart(part)
	if err != nil {
		return err
	}
	if !e.isSeal() {
		return errHeader
	}
	r.volumes = slices.DeleteFunc(r.volumes, func(valid Volume) bool { return valid.Dir == v.Dir })
	next := v.retried()
	r.parts[next.Dir] = Part{Volume: &next}
	return nil
}

// Final returns a reader of a volume's part for a caller that uses it before the backup's end. Before the end mark, it
// skips the rest of the batch, and fails with [ErrDiscarded] if the batch was retried.
func (p *Part) Final() io.Reader {
	p.final = true
	return p
}

// skipBatch stops before the part that shows whether v is valid. Damage in other parts does not invalidate it.
func (r *Reader) skipBatch(v Volume) {
	for r.part = nil; v.Batch != 0; {
		p, err := r.Next()
		if err != nil {
			return
		}
		if sameBatch := p.Volume != nil && p.Volume.Batch == v.Batch; !sameBatch || r.Discarded(v) {
			r.peeked = true
			return
		}
	}
}
