package volume

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/fullbackup"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	_ "github.com/miniswarm/miniswarm/internal/base/protoconflict" // backup and Docker's commands each link a raft
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// This file reads one volume out of a full backup, for "volume import --from-backup". A backup is a stream of parts. If
// it has retried a volume, it has several copies of it, of which all but the last are marked as discarded.

// backupOptions choose a volume in a backup of 'backup --all'.
type backupOptions struct{ file, keyFile, volume, node string }

// backupVolume reads one volume of a backup as a tar archive. That archive ends only if the volume's checksum is right,
// so a node activates nothing else.
type backupVolume struct {
	archive.Volume
	backup *archive.Reader
	part   io.Reader // nil until a read has passed the parts before it
	// discarded is set when a copy has ended without its end mark, because the backup has retried it. The node then
	// refuses the archive, and further reads return the next copy.
	discarded atomic.Bool
}

func openBackupVolume(in io.Reader, name string, o backupOptions, warnings io.Writer) (*backupVolume, error) {
	var secret backup.Secret // the zero one opens only a backup whose data is not encrypted
	if o.keyFile != "" {
		var err error
		if secret, err = fullbackup.ReadKeyToOpen(o.keyFile, warnings); err != nil {
			return nil, err
		}
	}
	r, err := archive.NewReader(in, secret.Text())
	if errors.Is(err, archive.ErrNeedsKey) {
		return nil, fmt.Errorf("%w; add --key-file with the key that it was made with", err)
	} else if err != nil {
		return nil, err
	}
	v, err := findInBackup(r.Index(), cmp.Or(o.volume, name), o.node)
	return &backupVolume{Volume: v, backup: r}, err
}

// findInBackup returns the only volume of that name. node may be empty.
func findInBackup(index archive.Index, name, node string) (archive.Volume, error) {
	var found []archive.Volume
	var all, nodes []string
	for _, v := range index.Volumes {
		all = append(all, v.Name+" from "+v.Node)
		if v.Name == name && (node == "" || node == v.Node || node == v.NodeID) {
			found, nodes = append(found, v), append(nodes, fmt.Sprintf("%s (%s)", v.Node, v.NodeID))
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return archive.Volume{}, fmt.Errorf("the backup has a volume %s from each of %s; choose one with --from-node",
			name, screen.Plain(strings.Join(nodes, ", ")))
	case node != "":
		name += " from " + node
	}
	return archive.Volume{}, fmt.Errorf("the backup has no volume %s%s; it has %s. An older backup may have it. "+
		"If the volume has another name there, add --from-volume NAME. "+
		"'miniswarm backup --check' says whether the backup is incomplete",
		name, whyOmitted(index.LeftOut, name), cmp.Or(screen.Plain(strings.Join(all, ", ")), "none"))
}

func whyOmitted(omitted []archive.Omission, volume string) string {
	if i := slices.IndexFunc(omitted, func(o archive.Omission) bool { return o.Volume == volume }); i >= 0 {
		return " (" + screen.Plain(omitted[i].Why) + ")"
	}
	return ""
}

func (v *backupVolume) Read(p []byte) (int, error) {
	for v.part == nil {
		switch part, err := v.backup.Next(); {
		case err == io.EOF:
			return 0, fmt.Errorf("the backup is incomplete, and lacks this volume%s; use another backup",
				whyOmitted(slices.Concat(v.backup.End().Missing, v.backup.End().Unsaved), v.Name))
		case err != nil:
			return 0, err
		case part.Volume != nil && part.Volume.Name == v.Name && part.Volume.NodeID == v.NodeID:
			v.part = part.Final()
		}
	}
	n, err := v.part.Read(p)
	if errors.Is(err, archive.ErrDiscarded) {
		v.part = nil
		v.discarded.Store(true)
		return n, io.EOF
	}
	return n, err
}

// untilFinal calls read for each copy of the volume, and returns its result for the one that is not discarded.
func (v *backupVolume) untilFinal(read func() error) error {
	for {
		if err := read(); !v.discarded.Swap(false) {
			return err
		}
	}
}

// origin says whose data the volume has, and of when.
func (v *backupVolume) origin() string {
	return fmt.Sprintf("The backup of %s has volume %s from %s.",
		v.backup.Index().Taken.Local().Format(time.RFC3339), v.Name, screen.Plain(v.Node))
}
