package projectfiles

import (
	"archive/tar"
	"errors"
	"io"
	"runtime"
	"slices"
)

// This file has the rules for large sources, those beyond [MaxBytes] or [MaxEntries], such as the weights of a model.

// mayBeLarge reports whether only the managers' disks limit a source, as they limit an image. That is not so for data,
// whose edits nodes must compare file by file, nor for the whole project, which is large only by accident.
func (x *decider) mayBeLarge(b *bind) bool { return !x.isWritten(b) && !x.isWhole(b.Source) }

// sendLarge decides for content that is large, and that the nodes should get.
func (x *decider) sendLarge(b *bind) decision {
	switch {
	case x.mayBeLarge(b):
		return decision{fate: sent}
	case x.isWhole(b.Source):
		return refuse("cannot be sent: %v; mount only the parts that the service needs, with :ro", b.local.Err)
	}
	return refuse("cannot be sent: %v; if no task writes to it, add :ro, or else put it into a volume", b.local.Err)
}

// MayBeLarge reports whether one of the [Plan.Archives] has no limit of its size.
func (p *Plan) MayBeLarge(source string) bool {
	return slices.ContainsFunc(p.binds, func(b *bind) bool { return b.Source == source && p.mayBeLarge(b) })
}

// MeasureLarge returns the name and size of one of the [Plan.Archives], or no name if it is not large. [Inspect] has
// stopped at the limits, because most large sources are not sent.
func (p *Plan) MeasureLarge(source string) (name string, size int64) {
	for _, b := range p.binds {
		if b.Source != source || !errors.Is(b.local.Err, ErrTooLarge) {
			continue
		}
		if name == "" {
			_ = walk(runtime.GOOS, source, p.Covered(source), func(h *tar.Header, _ io.Reader) error { // Pack reports errors
				size += h.Size
				return nil
			})
		}
		name, b.local.Bytes = p.shown(b), size
	}
	return name, size
}
