package archive

import (
	"archive/tar"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// This file reads and writes the raw tar headers of a backup, in the pax format. A seal is a global pax header that has
// the checksum of the preceding part of the backup (seal.go).

const (
	blockSize = 512
	// maxRecords is the most that archive/tar reads of a pax header.
	maxRecords = 1 << 20
	// fixedTime is the time of the backup's own files, in 2001. The real time would make equal data differ.
	fixedTime = 1_000_000_000
	// binarySize begins a size field whose other eight bytes are a binary number, as GNU tar writes it.
	binarySize = "\x80\x00\x00\x00"
)

var zeros [2 * blockSize]byte

var errHeader = errors.New("a header of the tar archive is invalid")

// entry is the header of an entry in a tar archive. Entries are copied as bytes, because archive/tar would fill the
// holes of sparse files.
type entry struct {
	block   [blockSize]byte
	records map[string]string // of the pax header before block, or of the global header that block is
	size    int64             // of the data that follows, without padding
}

// newBlock returns a header block in the ustar format.
func newBlock(name string, kind byte, size int64) (b [blockSize]byte) {
	copy(b[:100], name)
	const fields = "%07o\x00%07o\x00%07o\x00%011o\x00%011o\x00%8s%c" // mode, owner, group, size, time, checksum, kind
	copy(b[100:], fmt.Sprintf(fields, 0o600, 0, 0, size, fixedTime, "", kind))
	copy(b[257:], "ustar\x0000")
	setChecksum(&b)
	return b
}

func setChecksum(b *[blockSize]byte) {
	copy(b[148:], "        ")
	sum := 0
	for _, c := range b {
		sum += int(c)
	}
	copy(b[148:], fmt.Sprintf("%06o\x00", sum))
}

// newFile returns the header of one of the backup's own files.
func newFile(name string, size int64) *entry {
	if size >= 1<<33 { // too large for the block
		return &entry{newBlock(name, tar.TypeReg, 0), map[string]string{"size": strconv.FormatInt(size, 10)}, size}
	}
	return &entry{block: newBlock(name, tar.TypeReg, size), size: size}
}

// readEntry returns nil at the archive's end mark, of which it reads one block.
func readEntry(r io.Reader) (*entry, error) {
	e := &entry{records: map[string]string{}}
	if err := readFull(r, e.block[:]); err != nil || e.block == [blockSize]byte{} {
		return nil, err
	}
	if e.kind() == tar.TypeXHeader || e.isSeal() {
		if err := e.readRecords(r); err != nil || e.isSeal() {
			return e, err
		}
		if err := readFull(r, e.block[:]); err != nil {
			return nil, err
		}
	}
	size, err := strconv.ParseUint(e.field(124, 12), 8, 62)
	if text, ok := e.records["size"]; ok {
		size, err = strconv.ParseUint(text, 10, 62)
	} else if number, ok := bytes.CutPrefix(e.block[124:], []byte(binarySize)); ok {
		size, err = binary.BigEndian.Uint64(number), nil
	}
	if err != nil || size >= 1<<62 {
		return nil, errHeader
	}
	e.size = int64(size)
	return e, nil
}

// readRecords reads lines of the form "LENGTH KEY=VALUE\n".
func (e *entry) readRecords(r io.Reader) error {
	size, err := strconv.ParseUint(e.field(124, 12), 8, 62)
	if err != nil || size > maxRecords {
		return errHeader
	}
	data := make([]byte, int64(size)+padding(int64(size)))
	if err := readFull(r, data); err != nil {
		return err
	}
	for rest := string(data[:size]); rest != ""; {
		digits, _, _ := strings.Cut(rest, " ")
		length, err := strconv.Atoi(digits)
		if err != nil || length < len(digits)+2 || length > len(rest) {
			return errHeader
		}
		key, value, _ := strings.Cut(rest[len(digits)+1:length-1], "=")
		e.records[key], rest = value, rest[length:]
	}
	return nil
}

func (e *entry) kind() byte   { return e.block[156] }
func (e *entry) isSeal() bool { return e.kind() == tar.TypeXGlobalHeader }

func (e *entry) isSparse() bool { return e.records["GNU.sparse.name"] != "" }

func (e *entry) linkTarget() string { return cmp.Or(e.records["linkpath"], e.field(157, 100)) }

// inlineSize moves a size of 8 GiB or more into the block. Python's tarfile misreads a sparse file with that record.
func (e *entry) inlineSize() {
	if _, ok := e.records["size"]; ok {
		delete(e.records, "size")
		copy(e.block[124:], binary.BigEndian.AppendUint64([]byte(binarySize), uint64(e.size)))
		setChecksum(&e.block)
	}
}

func (e *entry) field(at, length int) string {
	text, _, _ := bytes.Cut(e.block[at:at+length], []byte{0})
	return string(text)
}

func (e *entry) name() string {
	name := e.field(0, 100)
	if prefix := e.field(345, 155); prefix != "" {
		name = prefix + "/" + name
	}
	return cmp.Or(e.records["path"], name)
}

// move takes the entry from one directory to another. The new names go into records, which override the block.
func (e *entry) move(from, to string) error {
	names := map[string]string{"path": e.name()}
	if e.kind() == tar.TypeLink {
		names["linkpath"] = e.linkTarget()
	}
	if name, ok := e.records["GNU.sparse.name"]; ok {
		names["GNU.sparse.name"] = name
	}
	for key, name := range names {
		rest, ok := strings.CutPrefix(name, from)
		if !ok {
			return fmt.Errorf("the entry %q is not in %s", name, from)
		}
		e.records[key] = to + rest
	}
	return nil
}

func (e *entry) encode() []byte {
	if len(e.records) == 0 {
		return e.block[:]
	}
	return append(encodeRecords(tar.TypeXHeader, e.records), e.block[:]...)
}

func encodeRecords(kind byte, records map[string]string) []byte {
	var data []byte
	keys := slices.Sorted(maps.Keys(records))
	// Python's tarfile uses the last name, and the path of a sparse file is only a placeholder.
	if i := slices.Index(keys, "path"); i > 0 && records["GNU.sparse.name"] != "" {
		keys = slices.Insert(slices.Delete(keys, i, i+1), 0, "path")
	}
	for _, key := range keys {
		line := " " + key + "=" + records[key] + "\n"
		length := len(line)
		for length != len(line)+len(strconv.Itoa(length)) { // the length counts its own digits
			length++
		}
		data = fmt.Appendf(data, "%d%s", length, line)
	}
	block := newBlock("PaxHeader", kind, int64(len(data)))
	return slices.Concat(block[:], data, zeros[:padding(int64(len(data)))])
}

func padding(size int64) int64 { return -size & (blockSize - 1) }

func readFull(r io.Reader, p []byte) error {
	_, err := io.ReadFull(r, p)
	return unexpected(err)
}

func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
