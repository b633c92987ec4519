package backup

import (
	"errors"
	"fmt"
	"io"
	"maps"

	"github.com/miniswarm/miniswarm/raftstore"
)

// Read decrypts a backup to its end, and checks its state against its manifest.
func Read(r io.Reader, secret Secret) (*Manifest, *raftstore.Salvaged, error) {
	in, err := NewReader(r, secret)
	if err != nil {
		return nil, nil, err
	}
	m := in.Manifest()
	s, err := raftstore.ReadExport(in.Next)
	if err != nil {
		if damage, ok := errors.AsType[*DamageError](err); ok {
			return nil, nil, damage
		}
		err = fmt.Errorf("cannot read the backup at or before offset %d: %w", in.Offset(), err)
		if errors.Is(err, ErrSecret) {
			return nil, nil, err
		}
		return nil, nil, fmt.Errorf("%w; use another backup, unless this machine's miniswarm is older than %s, "+
			"which wrote this one", err, m.Version)
	}
	snap := s.State.Snapshot()
	if c := snap.Cluster(); c == nil || c.ID != m.ClusterID || !maps.Equal(Count(snap), m.Objects) {
		return nil, nil, errors.New("the backup is damaged: its contents do not match its header; use another backup")
	}
	return &m, s, nil
}
