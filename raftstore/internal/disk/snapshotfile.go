package disk

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
)

// A snapshot file is snapshotMagic, then the chunks of the snapshot, each sealed and then framed by [codec.WriteChunk].
// The number of a chunk, the index of the snapshot and whether the chunk is the last are authenticated with it.
const (
	snapshotMagic = "miniswarm snapshot 1\n"
	lastChunkFlag = 1 << 63
	chunkHeader   = 8 // length and checksum
)

func snapshotName(term, index uint64) string { return fmt.Sprintf("%016x-%016x.snap", term, index) }

func parseSnapshotName(name string) (term, index uint64, ok bool) {
	if _, err := fmt.Sscanf(name, "%016x-%016x.snap", &term, &index); err != nil {
		return 0, 0, false
	}
	return term, index, name == snapshotName(term, index)
}

func (d *Dir) snapshotPath(term, index uint64) string {
	return filepath.Join(snapDir(d.path), snapshotName(term, index))
}

// SnapshotWriter writes a snapshot to a temporary file. Commit gives the file its final name when it is complete and on
// disk.
type SnapshotWriter struct {
	f      *os.File
	w      *bufio.Writer
	sealer *Sealer
	path   string
	index  uint64
	chunks uint64
	size   int64
}

// CreateSnapshot begins the file of the snapshot with that term and index. Commit or Abort must end it.
func (d *Dir) CreateSnapshot(term, index uint64) (*SnapshotWriter, error) {
	f, err := os.CreateTemp(snapDir(d.path), "*.tmp")
	if err != nil {
		return nil, fmt.Errorf("create snapshot: %w", err)
	}
	s := &SnapshotWriter{
		f:      f,
		w:      bufio.NewWriterSize(f, 128<<10),
		sealer: d.sealer.fixed(),
		path:   d.snapshotPath(term, index),
		index:  index,
	}
	if _, err := s.w.WriteString(snapshotMagic); err != nil {
		return nil, errors.Join(err, s.Abort())
	}
	s.size = int64(len(snapshotMagic))
	return s, nil
}

// Size returns the number of bytes written so far.
func (s *SnapshotWriter) Size() int64 { return s.size }

// Put writes the next chunk. last must be true for the last one only.
func (s *SnapshotWriter) Put(chunk []byte, last bool) error {
	number := s.chunks
	if last {
		number |= lastChunkFlag
	}
	sealed := s.sealer.seal(chunk, additionalData(chunkRecord, s.index, number))
	s.chunks++
	s.size += int64(chunkHeader + len(sealed))
	if err := codec.WriteChunk(s.w, sealed); err != nil {
		return fmt.Errorf("save snapshot: %w", err)
	}
	return nil
}

// PutAll writes the chunks that next returns, until io.EOF.
func (s *SnapshotWriter) PutAll(next func() ([]byte, error)) error {
	chunk, err := next()
	for err == nil {
		// A chunk is known to be the last when the next call returns io.EOF.
		var after []byte
		after, err = next()
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if perr := s.Put(chunk, err != nil); perr != nil {
			return perr
		}
		chunk = after
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	if s.chunks == 0 {
		return codec.ErrTruncated
	}
	return nil
}

// Commit makes the file durable under its final name. After an error the temporary file is removed.
func (s *SnapshotWriter) Commit() error {
	err := s.w.Flush()
	if err == nil {
		err = s.f.Sync()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("save snapshot: %w", err), s.Abort())
	}
	if err := s.f.Close(); err != nil {
		return errors.Join(fmt.Errorf("save snapshot: %w", err), os.Remove(s.f.Name()))
	}
	if err := os.Rename(s.f.Name(), s.path); err != nil {
		return errors.Join(fmt.Errorf("save snapshot: %w", err), os.Remove(s.f.Name()))
	}
	return SyncDir(filepath.Dir(s.path))
}

// Abort removes the temporary file.
func (s *SnapshotWriter) Abort() error { return errors.Join(s.f.Close(), os.Remove(s.f.Name())) }

// SyncDir makes changes of file names in a directory durable.
func SyncDir(dir string) error {
	if err := safefile.SyncDir(dir); err != nil {
		return fmt.Errorf("flush directory to disk: %w", err)
	}
	return nil
}

// SnapshotReader reads the chunks of a snapshot file. Its errors name the file and the offset.
type SnapshotReader struct {
	f      *os.File
	r      *bufio.Reader
	sealer *Sealer
	path   string
	index  uint64
	chunks uint64
	offset int64
	ended  bool // the last chunk was read
	failed bool // Next has returned an error
	oldKey bool // the chunk that was read last is not sealed with the newest key
}

// OpenSnapshot opens the file of the snapshot with that term and index.
func (d *Dir) OpenSnapshot(term, index uint64) (*SnapshotReader, error) {
	path := d.snapshotPath(term, index)
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	s := &SnapshotReader{f: f, r: bufio.NewReaderSize(f, 128<<10), sealer: d.sealer, path: path, index: index}
	magic := make([]byte, len(snapshotMagic))
	if _, err := io.ReadFull(s.r, magic); err != nil || string(magic) != snapshotMagic {
		f.Close()
		if isReadFailure(err) {
			return nil, WithHint(err)
		}
		return nil, fmt.Errorf("%s is not a snapshot of this version of miniswarm: "+
			"if a newer version wrote it, upgrade this machine; otherwise it is damaged. %s", path, DamageHint)
	}
	s.offset = int64(len(snapshotMagic))
	return s, nil
}

// Next returns the next chunk, or io.EOF after the last.
func (s *SnapshotReader) Next() ([]byte, error) {
	if s.ended {
		return nil, io.EOF
	}
	chunk, size, err := s.read()
	if err != nil {
		s.failed = true
		return nil, fmt.Errorf("read snapshot %s: chunk %d at offset %d: %w", s.path, s.chunks, s.offset, err)
	}
	s.chunks++
	s.offset += size
	return chunk, nil
}

func (s *SnapshotReader) read() ([]byte, int64, error) {
	sealed, err := codec.ReadChunk(s.r)
	if err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return nil, 0, err
	}
	if len(sealed) == 0 {
		return nil, 0, errors.New("the snapshot is damaged: the chunk is empty")
	}
	chunk, newest, err := s.sealer.openAny(sealed, additionalData(chunkRecord, s.index, s.chunks))
	if err != nil {
		chunk, newest, err = s.sealer.openAny(sealed, additionalData(chunkRecord, s.index, s.chunks|lastChunkFlag))
		s.ended = err == nil
	}
	s.oldKey = !newest
	return chunk, int64(chunkHeader + len(sealed)), err
}

// Close closes the file.
func (s *SnapshotReader) Close() error { return s.f.Close() }

// LoadSnapshot reads the whole snapshot with that term and index, which must be the newest valid one.
func (d *Dir) LoadSnapshot(term, index uint64) (codec.SnapshotMeta, *cluster.State, error) {
	r, err := d.OpenSnapshot(term, index)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w; the log in %s needs this snapshot, so the data is damaged. %s",
			err, walDir(d.path), DamageHint)
	}
	if err != nil {
		return codec.SnapshotMeta{}, nil, err
	}
	defer r.Close()
	meta, state, err := codec.DecodeSnapshot(r.Next)
	if err == nil && (meta.Index != index || meta.Term != term) {
		err = fmt.Errorf("the file contains another snapshot, at index %d of term %d", meta.Index, meta.Term)
	}
	if r.failed { // the error names the file and the offset already
		return meta, nil, WithHint(err)
	}
	if err != nil {
		return meta, nil, fmt.Errorf("read snapshot %s before offset %d: %w", r.path, r.offset, WithHint(err))
	}
	return meta, state, nil
}

// ResealSnapshot writes the snapshot again with the newest key if it was sealed with an older one.
func (d *Dir) ResealSnapshot(term, index uint64) error {
	r, err := d.OpenSnapshot(term, index)
	if err != nil {
		return err
	}
	defer r.Close()
	chunk, err := r.Next()
	if err != nil || !r.oldKey {
		return err
	}
	f, err := d.CreateSnapshot(term, index)
	if err != nil {
		return err
	}
	for err == nil {
		if err = f.Put(chunk, r.ended); err == nil {
			chunk, err = r.Next()
		}
	}
	if !errors.Is(err, io.EOF) {
		return errors.Join(err, f.Abort())
	}
	return f.Commit()
}
