package treecopy

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/flate"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// ImportOptions are the options of [Import].
type ImportOptions struct {
	// KeepOutsideLinks accepts symbolic links that are absolute or lead above the root. They are never followed.
	KeepOutsideLinks bool
	Progress         Progress
}

// Import unpacks a tar archive, which may be compressed with gzip, into an empty directory. Owners are taken
// by number. After success the files are durable. After an error the caller removes the directory.
func Import(ctx context.Context, dir string, r io.Reader, options ImportOptions) (_ Stats, err error) {
	defer classify(&err)
	w, err := newWriter(dir)
	if err != nil {
		return Stats{}, err
	}
	defer w.close()
	in := &importer{meter: meter{ctx: ctx, progress: options.Progress}, w: w, chunk: make([]byte, chunkSize)}
	err = in.unpack(r)
	if err == nil {
		err = w.finish()
	}
	if err == nil && in.symlinks && !options.KeepOutsideLinks {
		err = checkSymlinks(ctx, dir, w.root)
	}
	if err == nil {
		err = w.flusher.sync()
	}
	_, damaged := errors.AsType[flate.CorruptInputError](err)
	if damaged || errors.Is(err, gzip.ErrChecksum) || errors.Is(err, gzip.ErrHeader) {
		err = malformed("the compressed archive is damaged: %v", err)
	}
	return in.Stats, err
}

type importer struct {
	meter
	w        *writer
	chunk    []byte
	symlinks bool
	merge    *MergeOptions // nil in an import
}

// strictReader reports the end of its input as an error. archive/tar accepts an archive that lacks the end marker, and
// never reads beyond that marker.
type strictReader struct{ io.Reader }

func (r strictReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err == io.EOF {
		if err = nil; n == 0 {
			err = io.ErrUnexpectedEOF
		}
	}
	return n, err
}

func (in *importer) unpack(r io.Reader) error {
	buffered := bufio.NewReaderSize(r, 64<<10)
	r, err := decompress(buffered)
	if err != nil {
		return err
	}
	archive := tar.NewReader(strictReader{r})
	for {
		if err := in.tick(); err != nil {
			return err
		}
		h, err := archive.Next()
		switch {
		case err == io.EOF && in.Entries == 0:
			return malformed("the input has no files: it is not a tar archive, or the command that made it has failed")
		case err == io.EOF:
			rest := bufio.NewReader(r)
			if err := skipPadding(rest); err != nil {
				return err
			}
			_, err := io.Copy(io.Discard, io.MultiReader(rest, buffered)) // gzip's checksum
			return err
		case errors.Is(err, tar.ErrHeader) && in.Entries == 0:
			return malformed("this is not a tar archive")
		case errors.Is(err, tar.ErrHeader), errors.Is(err, tar.ErrFieldTooLong):
			return malformed("the archive is damaged after %d entries: %v", in.Entries, err)
		case err != nil && !errors.Is(err, tar.ErrInsecurePath):
			return fmt.Errorf("read the archive after %d entries: %w", in.Entries, err)
		}
		if err := in.add(h, archive); err != nil {
			return err
		}
	}
}

// skipPadding reads the zeros after an archive's end, and refuses an archive that follows: its files would be missing.
func skipPadding(rest *bufio.Reader) error {
	for {
		switch block, err := rest.Peek(tarBlock); {
		case err != nil && err != io.EOF:
			return err
		case isTarHeader(block):
			return malformed("another archive follows the end of the first; join archives with tar -A, not with cat")
		case err == io.EOF || !isZero(block):
			return nil
		}
		rest.Discard(tarBlock)
	}
}

func isTarHeader(block []byte) bool { return len(block) >= 262 && string(block[257:262]) == "ustar" }

func decompress(buffered *bufio.Reader) (io.Reader, error) {
	start, err := buffered.Peek(tarBlock)
	if err != nil && err != io.EOF {
		return nil, err
	}
	begins := func(magic string) bool { return bytes.HasPrefix(start, []byte(magic)) }
	switch {
	case isTarHeader(start):
		return buffered, nil
	case begins("\x1f\x8b"):
		z := &gzipReader{in: buffered}
		return z, z.Reset(buffered)
	case begins("BZh"):
		return nil, malformed("the archive is compressed with bzip2; pass it through bzip2 -dc")
	case begins("\x28\xb5\x2f\xfd"):
		return nil, malformed("the archive is compressed with zstd; pass it through zstd -dc")
	case begins("\xfd7zXZ"):
		return nil, malformed("the archive is compressed with xz; pass it through xz -dc")
	case begins("PK\x03\x04"):
		return nil, malformed("this is a zip file, not a tar archive")
	case len(start) < tarBlock:
		return nil, fmt.Errorf("%w: %d bytes are too few for a tar archive", ErrTruncated, len(start))
	}
	return buffered, nil
}

// gzipReader accepts the zeros with which bsdtar pads its compressed output.
type gzipReader struct {
	gzip.Reader
	in *bufio.Reader
}

func (z *gzipReader) Read(p []byte) (int, error) {
	z.Multistream(false)
	n, err := z.Reader.Read(p)
	if err == io.EOF {
		if next, _ := z.in.Peek(1); len(next) == 1 && next[0] != 0 {
			err = z.Reset(z.in)
		}
	}
	return n, err
}

func (in *importer) add(h *tar.Header, data io.Reader) error {
	if h.Typeflag == tar.TypeXGlobalHeader || h.Typeflag == 'V' { // git's commit, GNU's label
		return nil
	}
	pathOf := cleanName
	if in.merge != nil {
		pathOf = in.merge.rename
	}
	e, err := entryOf(h, pathOf)
	if err != nil || e.kind() == hardLink && e.link == e.path { // tar links a file that it is given twice to itself
		return err
	}
	if in.merge != nil {
		stripPrivileges(&e)
	}
	in.Entries++
	in.symlinks = in.symlinks || e.kind() == unix.S_IFLNK
	if err := in.w.put(e, false); err != nil {
		return err
	}
	for offset := int64(0); offset < e.size; offset += chunkSize {
		chunk := in.chunk[:min(chunkSize, e.size-offset)]
		if _, err := io.ReadFull(data, chunk); err != nil {
			return failed("read", e.path, err)
		}
		in.Bytes += int64(len(chunk))
		if err := errors.Join(in.w.writeAt(chunk, offset), in.tick()); err != nil {
			return err
		}
	}
	return nil
}

// cleanName returns the path for a name in an archive, and whether the name stays inside.
func cleanName(name string) (string, bool) {
	clean := path.Clean(name)
	if clean == "." {
		clean = ""
	}
	return clean, !path.IsAbs(name) && !slices.Contains(strings.Split(name, "/"), "..")
}

func entryOf(h *tar.Header, pathOf func(name string) (string, bool)) (entry, error) {
	e := entry{mode: uint32(h.Mode & 0o7777), uid: uint32(h.Uid), gid: uint32(h.Gid)}
	e.mtime, e.atime = h.ModTime, h.AccessTime
	var inside bool
	if e.path, inside = pathOf(h.Name); !inside {
		return e, &OutsideError{Entry: h.Name}
	}
	if uint64(h.Uid) >= math.MaxUint32 || uint64(h.Gid) >= math.MaxUint32 {
		return e, malformed("%q has the owner %d:%d", h.Name, h.Uid, h.Gid)
	}
	if e.atime.IsZero() {
		e.atime = e.mtime
	}
	switch h.Typeflag {
	case tar.TypeReg, tar.TypeCont, tar.TypeGNUSparse:
		e.mode, e.size = e.mode|unix.S_IFREG, h.Size
	case tar.TypeDir, 'D': // GNU's incremental archives have their own type
		e.mode |= unix.S_IFDIR
	case tar.TypeSymlink:
		e.mode, e.link = e.mode|unix.S_IFLNK, h.Linkname
	case tar.TypeLink:
		if e.link, inside = pathOf(h.Linkname); !inside {
			return e, &OutsideError{Entry: h.Name, Link: h.Linkname}
		}
		return e, nil
	case tar.TypeFifo:
		e.mode |= unix.S_IFIFO
	case tar.TypeChar:
		e.mode, e.device = e.mode|unix.S_IFCHR, unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor))
	case tar.TypeBlock:
		e.mode, e.device = e.mode|unix.S_IFBLK, unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor))
	default:
		return e, malformed("%q has the unknown type %q", h.Name, h.Typeflag)
	}
	return e, addXattrs(&e, h.PAXRecords)
}

func addXattrs(e *entry, records map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(records)) {
		if name, ok := strings.CutPrefix(key, xattrPrefix); ok && isKept(name) {
			e.xattrs = append(e.xattrs, xattr{unescapeXattr.Replace(name), records[key]})
		}
	}
	for name, key := range aclRecords {
		if records[key] == "" || records[xattrPrefix+name] != "" {
			continue
		}
		value, err := parseACL(records[key])
		if err != nil {
			return malformed("%q: %v", e.path, err)
		}
		if name != accessACL || len(aclRules(value)) > 3 { // three rules only repeat the mode
			e.xattrs = append(e.xattrs, xattr{name, value})
		}
	}
	e.takeModeFromACL() // bsdtar does not put the mask into the mode
	return nil
}

// checkSymlinks looks at the finished tree, because where a link leads depends on the other links.
func checkSymlinks(ctx context.Context, dir string, root *os.Root) error {
	w := &walker{meter: &meter{ctx: ctx}}
	w.visit = func(n *node, _ string) error {
		if n.kind() != unix.S_IFLNK {
			return nil
		}
		e, err := w.entry(n, "")
		if err != nil {
			return err
		}
		if leadsOutside(root, &e) {
			return &OutsideError{Entry: e.path, Link: e.link, Symlink: true}
		}
		return nil
	}
	return w.walk(dir)
}

// leadsOutside reports whether a symbolic link leaves the root, or would if its target existed.
func leadsOutside(root *os.Root, e *entry) bool {
	if parent, _ := split(e.path); path.IsAbs(e.link) || !filepath.IsLocal(join(parent, e.link)) {
		return true
	}
	if !slices.Contains(strings.Split(e.link, "/"), "..") {
		return false // the link can leave only through another link, which is checked by itself
	}
	_, err := root.Stat(e.path)
	return escapes(err) || errors.Is(err, unix.ELOOP) // os.Root gives up on a chain of links sooner than the kernel
}
