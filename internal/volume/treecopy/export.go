package treecopy

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	tarBlock    = 512
	xattrPrefix = "SCHILY.xattr."
	// maxExtents keeps the map of a sparse file below the 1 MiB that archive/tar reads.
	maxExtents = 25_000
)

// GNU tar escapes these characters in the names of attributes.
var (
	escapeXattr   = strings.NewReplacer("%", "%25", "=", "%3D")
	unescapeXattr = strings.NewReplacer("%25", "%", "%3D", "=")
)

var tarKinds = map[uint32]byte{
	hardLink: tar.TypeLink, unix.S_IFREG: tar.TypeReg, unix.S_IFDIR: tar.TypeDir, unix.S_IFLNK: tar.TypeSymlink,
	unix.S_IFIFO: tar.TypeFifo, unix.S_IFCHR: tar.TypeChar, unix.S_IFBLK: tar.TypeBlock,
}

// Export writes a tree that nobody changes as a tar archive in the pax format. Sockets are left out, because the format
// has none. After an error the archive lacks its end. confirm may be nil; it can still refuse when all files are read.
func Export(
	ctx context.Context, dir string, w io.Writer, progress Progress, confirm func(Stats) error, links ...Link,
) (_ Stats, err error) {
	defer classify(&err)
	top, _ := treeOf(dir)
	root, err := os.OpenRoot(top)
	if err != nil {
		return Stats{}, err
	}
	defer root.Close()
	x := &exporter{root: root, out: bufio.NewWriterSize(w, 128<<10)}
	x.walker = walker{meter: &meter{ctx: ctx, progress: progress}, visit: x.add, links: links}
	if err = x.walk(dir); err == nil && confirm != nil {
		err = confirm(x.Stats)
	}
	if err != nil {
		return x.Stats, err
	}
	x.out.Write(zeros[:2*tarBlock])
	return x.Stats, x.out.Flush()
}

type exporter struct {
	walker
	root   *os.Root
	out    *bufio.Writer
	header bytes.Buffer
}

type extent struct{ start, end int64 }

func (x *exporter) add(n *node, firstName string) error {
	if n.kind() == unix.S_IFSOCK {
		return nil
	}
	e, err := x.entry(n, firstName)
	if err != nil {
		return err
	}
	if n.kind() == unix.S_IFLNK { // each name of a link counts, because the link is relative to that name
		if link, err := x.entry(n, ""); err == nil && leadsOutside(x.root, &link) {
			x.OutsideLinks++
		}
	}
	h := tarHeader(n, &e)
	var extents []extent
	var sparseMap []byte
	if e.size > 0 {
		if extents = n.extents(); len(extents) != 1 || extents[0] != (extent{0, e.size}) {
			sparseMap = makeSparse(h, extents)
		}
	}
	x.header.Reset()
	if err := tar.NewWriter(&x.header).WriteHeader(h); err != nil {
		return failed("archive", e.path, err)
	}
	if sparseMap != nil {
		revealSparse(x.header.Bytes())
	}
	x.out.Write(x.header.Bytes())
	x.out.Write(sparseMap)
	if e.kind() == unix.S_IFREG {
		if err := x.addData(n, extents); err != nil {
			return err
		}
	}
	_, err = x.out.Write(zeros[:-h.Size&(tarBlock-1)])
	return err
}

func (x *exporter) addData(n *node, extents []extent) error {
	total := x.Bytes + n.dataBytes()
	for _, e := range extents {
		for offset := e.start; offset < e.end; offset += chunkSize {
			chunk, err := x.readChunk(n, offset, e.end)
			if err != nil {
				return err
			}
			if _, err := x.out.Write(chunk); err != nil {
				return err
			}
			x.Sent += int64(len(chunk))
			x.Bytes = min(x.Bytes+int64(len(chunk)), total)
		}
	}
	if x.Bytes = total; n.changed() {
		return failed("archive", n.path, errors.New("the file changed while it was read"))
	}
	return nil
}

func tarHeader(n *node, e *entry) *tar.Header {
	h := &tar.Header{
		Format: tar.FormatPAX, Typeflag: tarKinds[e.kind()], Name: "./" + e.path, Linkname: e.link, Size: e.size,
		Mode: int64(n.stat.Mode & 0o7777), Uid: int(n.stat.Uid), Gid: int(n.stat.Gid), ModTime: n.modified(),
		Devmajor: int64(unix.Major(e.device)), Devminor: int64(unix.Minor(e.device)), PAXRecords: map[string]string{},
	}
	if e.kind() == hardLink {
		h.Linkname = "./" + e.link
	} else if e.kind() == unix.S_IFDIR && e.path != "" {
		h.Name += "/"
	}
	for _, a := range e.xattrs {
		h.PAXRecords[xattrPrefix+escapeXattr.Replace(a.name)] = a.value
		if key, ok := aclRecords[a.name]; ok {
			h.PAXRecords[key] = formatACL(a.value)
		}
	}
	return h
}

// extents returns the parts of an open file that hold data. Small holes count as data if there would be too many parts.
func (n *node) extents() []extent {
	for smallest := int64(1); ; smallest = max(4*smallest, 4*pageSize) {
		var all []extent
		for start := n.nextData(0); start < n.stat.Size && len(all) <= maxExtents; {
			end, err := unix.Seek(n.fd, start, unix.SEEK_HOLE)
			if err != nil || end <= start || end > n.stat.Size {
				end = n.stat.Size
			}
			if last := len(all) - 1; last >= 0 && start-all[last].end < smallest {
				all[last].end = end
			} else {
				all = append(all, extent{start, end})
			}
			start = n.nextData(end)
		}
		if len(all) <= maxExtents {
			return all
		}
	}
}

// makeSparse changes a header to GNU's sparse format 1.0, and returns the map that precedes the data. archive/tar reads
// that format but drops its records when writing. So they get other names until revealSparse.
func makeSparse(h *tar.Header, extents []extent) []byte {
	h.PAXRecords["GNU_sparse.major"], h.PAXRecords["GNU_sparse.minor"] = "1", "0"
	h.PAXRecords["GNU_sparse.name"], h.PAXRecords["GNU_sparse.realsize"] = h.Name, strconv.FormatInt(h.Size, 10)
	sparseMap := fmt.Appendf(nil, "%d\n", len(extents)+1)
	var data int64
	for _, e := range extents {
		sparseMap = fmt.Appendf(sparseMap, "%d\n%d\n", e.start, e.end-e.start)
		data += e.end - e.start
	}
	sparseMap = fmt.Appendf(sparseMap, "%d\n0\n", h.Size)
	sparseMap = append(sparseMap, zeros[:-len(sparseMap)&(tarBlock-1)]...)
	h.Name, h.Size = "./GNUSparseFile.0/"+h.Name[len("./"):], int64(len(sparseMap))+data
	return sparseMap
}

// revealSparse renames the four records of makeSparse in an encoded header. Records are sorted, so they come first.
func revealSparse(header []byte) {
	records := header[tarBlock:]
	for range 4 {
		space := bytes.IndexByte(records, ' ')
		length, _ := strconv.Atoi(string(records[:space]))
		records[space+len(" GNU")] = '.'
		records = records[length:]
	}
}
