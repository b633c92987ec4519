package volumehost

import (
	"cmp"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// A volume's origin is an identifier that changes if the volume is deleted and recreated, but survives moves. It keeps
// a new, empty volume from overwriting the standby copy of an earlier one with the same name.

// inheritance says that the directory Identity has taken the place of another one on purpose, and keeps its Origin.
type inheritance struct{ Identity, Origin string }

// identity differs for a directory that was deleted and made again. File systems reuse inodes, and the engine's
// CreatedAt is a time of change, so it takes the time of birth.
func identity(dir string) (string, error) {
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_INO|unix.STATX_BTIME, &st); err != nil {
		return "", &os.PathError{Op: "statx", Path: dir, Err: err}
	}
	if st.Mask&unix.STATX_BTIME == 0 {
		st.Btime = unix.StatxTimestamp{}
	}
	return fmt.Sprintf("%d-%d.%d", st.Ino, st.Btime.Sec, st.Btime.Nsec), nil
}

// origin returns the [volumecopy.Info.Origin] of a volume.
func (p place) origin(v volume) (string, error) {
	id, err := identity(v.dir)
	if err != nil {
		return "", err
	}
	if v.host.File || v.host.ReadOnly { // editors and builds replace these
		return cmp.Or(v.link, v.dir), nil
	}
	var i inheritance
	if found, _ := p.read(originFile, &i); found && i.Identity == id {
		return i.Origin, nil
	}
	return id, nil
}

// inherit gives the volume with this directory the origin, unless that is empty.
func (p place) inherit(dir, origin string) error {
	if origin == "" {
		return p.remove(originFile)
	}
	id, err := identity(dir)
	if err != nil {
		return err
	}
	return p.write(originFile, inheritance{id, origin})
}

// checkOrigin refuses a volume that was deleted while it was read. The pass would have deleted the copy's files too.
func (c *conversation) checkOrigin(v volume, was string) error {
	if _, err := c.volume(c.ctx, c.req.Volume); err != nil { // the engine responds when a removal has ended
		return err
	}
	if is, _ := c.place.origin(v); is != was {
		return volumecopy.Refuse(volumecopy.NoVolume, "volume %s was deleted while it was copied", c.req.Volume)
	}
	return nil
}
