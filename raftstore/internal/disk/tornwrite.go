package disk

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"google.golang.org/protobuf/proto"

	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
)

// An unreadable record at the end of the log has one of two causes. Either a crash has cut a write short; nobody was
// told of that record, and it is cut off. Or acknowledged data is damaged, and must not be cut off.
//
// etcd's own check takes some damage for a torn write: a length with a flipped bit can point behind the following
// records, and the few bytes that pad a record to a multiple of eight can count as a sector of zeros. The functions
// here therefore check again before anything is cut off.
//
// They rely on this: a disk writes whole sectors, and a new segment is filled with zeros. So a torn record has a sector
// of zeros, or the file ends within the record.

const (
	sectorSize = 512
	// headerSize is the size of the length before each record. Its highest byte has the length of the padding.
	headerSize = 8
)

// parseHeader reads the header of the record at an offset. It returns the end of the record's content and the offset of
// the next record. ok is false if no record can have such a header.
func parseHeader(b []byte, at int) (end, next int, ok bool) {
	if at+headerSize > len(b) {
		return 0, 0, false
	}
	head := binary.LittleEndian.Uint64(b[at:])
	size, pad := head&(1<<56-1), head>>56
	if size == 0 || size > uint64(len(b)) || pad != 0 && pad&0xf8 != 0x80 {
		return 0, 0, false
	}
	end = at + headerSize + int(size)
	return end, end + int(pad&7), true
}

func parseRecord(content []byte) (*walpb.Record, bool) {
	rec := &walpb.Record{}
	return rec, proto.Unmarshal(content, rec) == nil
}

// continuesChecksum reports whether the record's checksum is that of all data up to crc and its own.
func continuesChecksum(rec *walpb.Record, crc uint32) bool {
	return rec.GetType() != wal.CrcType && rec.Crc != nil &&
		crc32.Update(crc, codec.Castagnoli, rec.Data) == rec.GetCrc()
}

// isTornWrite reports whether the unreadable record at that offset of the last segment was left by a write that a crash
// cut short. crc is the checksum of all records before it.
func isTornWrite(segment []byte, at int, crc uint32) bool {
	if isWhole(segment, at, crc) {
		return false
	}
	end, next, ok := parseHeader(segment, at)
	cut := at+headerSize > len(segment) || ok && next > len(segment)
	if next, found := findRecords(segment, at+headerSize); found {
		end, cut = next, false
	}
	return cut || hasBlankSector(segment, at, end)
}

// recordsFollow reports whether the log, which seems to end at that offset of the last segment, continues behind
// damaged data. Sectors that were never written are not damage.
func recordsFollow(segment []byte, at int) bool {
	next, found := findRecords(segment, at)
	return found && !hasBlankSector(segment, at, next)
}

// lacksOnlyHeader reports whether the log seems to end at a record that is whole except for its header, in a sector
// that was written.
func lacksOnlyHeader(segment []byte, at int, crc uint32) bool {
	sectorEnd := min((at/sectorSize+1)*sectorSize, len(segment))
	return !allZeros(segment[min(at, sectorEnd):sectorEnd]) && isWhole(segment, at, crc)
}

// isBlankFrom reports whether a file has only zeros from an offset on. It reads in small pieces: a sound log ends with
// tens of megabytes of zeros.
func isBlankFrom(name string, at int64) (bool, error) {
	f, err := os.Open(name)
	if err != nil {
		return false, err
	}
	defer f.Close()
	if _, err := f.Seek(at, io.SeekStart); err != nil {
		return false, err
	}
	buf := make([]byte, 64<<10)
	for {
		n, err := f.Read(buf)
		if !allZeros(buf[:n]) {
			return false, nil
		}
		if errors.Is(err, io.EOF) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
	}
}

// usedLength returns the length of a segment without the zeros at its end.
func usedLength(segment []byte) int {
	for len(segment) >= sectorSize && allZeros(segment[len(segment)-sectorSize:]) {
		segment = segment[:len(segment)-sectorSize]
	}
	return len(bytes.TrimRight(segment, "\x00"))
}

// allZeros counts instead of trimming, because bytes.Count compares many bytes at once.
func allZeros(b []byte) bool { return bytes.Count(b, []byte{0}) == len(b) }

// isWhole reports whether the unreadable record at an offset was written completely, so that only its header is
// damaged. Then its content continues the checksum crc, if it ends where another record begins or the log ends.
func isWhole(b []byte, at int, crc uint32) bool {
	used := usedLength(b)
	toldEnd, _, _ := parseHeader(b, at)
	for next := (at + headerSize + 7) / 8 * 8; next < used+8; next += 8 {
		if end, _, ok := parseHeader(b, next); next < used && (!ok || end >= used+8) {
			continue
		}
		for end := next; end > max(at+headerSize, next-8); end-- {
			if end > len(b) || end == toldEnd {
				continue
			}
			if rec, ok := parseRecord(b[at+headerSize : end]); ok && continuesChecksum(rec, crc) {
				return true
			}
		}
	}
	return false
}

// findRecords returns the offset of the first two consecutive records at or after from, of which the second continues
// the checksum of the first. Random data does not look like that.
func findRecords(b []byte, from int) (at int, found bool) {
	used := usedLength(b)
	for at := (from + 7) / 8 * 8; at < used; at += 8 {
		end, next, ok := parseHeader(b, at)
		if !ok || end > used {
			continue
		}
		first, ok := parseRecord(b[at+headerSize : end])
		if !ok || first.Crc == nil {
			continue
		}
		if end, _, ok = parseHeader(b, next); !ok || end > len(b) {
			continue
		}
		if second, ok := parseRecord(b[next+headerSize : end]); ok && continuesChecksum(second, first.GetCrc()) {
			return at, true
		}
	}
	return 0, false
}

// hasBlankSector reports whether the record from at to end has a sector of zeros. The record's header, and what is
// before it, do not count. What follows the record in its last sector does: it shows that the sector was written.
func hasBlankSector(segment []byte, at, end int) bool {
	for begin := at + headerSize; begin < min(end, len(segment)); {
		sectorEnd := min((begin/sectorSize+1)*sectorSize, len(segment))
		if allZeros(segment[begin:sectorEnd]) {
			return true
		}
		begin = sectorEnd
	}
	return false
}
