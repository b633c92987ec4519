package disk

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/raftstore/internal/storetest"
)

// lastSegment returns the last segment of a directory and the offsets of its records; the last offset is their end.
func lastSegment(t *testing.T, path string) (file string, content []byte, records []int) {
	t.Helper()
	file = newest(t, path, "wal/*.wal")
	content = read(t, file)
	for at := 0; ; {
		records = append(records, at)
		_, next, ok := parseHeader(content, at)
		if !ok {
			return file, content, records
		}
		at = next
	}
}

// A crash can cut a write short anywhere. The directory opens without that record and with all before it (F3).
func TestATornWriteIsCutOff(t *testing.T) {
	path := sample(t)
	file, content, records := lastSegment(t, path)
	begin, end := records[len(records)-2], records[len(records)-1] // of the last record
	if end-begin < 3*sectorSize {
		t.Fatalf("the last record is from %d to %d", begin, end)
	}
	step := 97
	if storetest.All() {
		step = 1
	}
	check := func(torn []byte, what string, args ...any) {
		t.Helper()
		if last, err := openWith(t, path, file, torn); err != nil || last != sampleLast-1 {
			t.Errorf("%s: the log ends at %d, want %d (%v)", fmt.Sprintf(what, args...), last, sampleLast-1, err)
		}
	}
	for at := begin; at < end; at += step {
		check(content[:at], "the file ends %d bytes into the last record", at-begin)
	}
	check(content[:end-1], "the file ends one byte before the end of the last record")

	// A disk writes whole sectors, in any order.
	for sector := (begin + headerSize + sectorSize - 1) / sectorSize * sectorSize; sector < end; sector += sectorSize {
		torn := slices.Clone(content)
		clear(torn[sector:min(sector+sectorSize, end)])
		check(torn, "the sector at %d is missing", sector)
		clear(torn[sector:end])
		check(torn, "all sectors from %d on are missing", sector)
	}

	// If a part of a sector is missing the cause is not a torn write. Then the record is reported or cut off, and
	// nothing else.
	for at := begin + headerSize; at < end; at += 8 * step {
		torn := slices.Clone(content)
		clear(torn[at:end])
		if last, err := openWith(t, path, file, torn); err == nil && last != sampleLast-1 &&
			!bytes.Equal(torn, content) {
			t.Errorf("zeros from %d bytes into the last record on: the log ends at %d", at-begin, last)
		}
	}
}

// The last bytes of a record may be zeros, by chance or by damage. If their sector also has the next record, that
// sector was written, and the acknowledged records in it must not be cut off.
func TestZerosInAWrittenSectorAreNoTornWrite(t *testing.T) {
	path := sample(t)
	file, content, records := lastSegment(t, path)
	tried := 0
	for i, at := range records[:len(records)-3] {
		end, next, _ := parseHeader(content, at)
		sector := (end - 1) / sectorSize * sectorSize
		if sector <= at+headerSize || next == sector+sectorSize || allZeros(content[sector:end]) {
			continue
		}
		tried++
		damaged := slices.Clone(content)
		clear(damaged[sector:end])
		if last, err := openWith(t, path, file, damaged); err == nil {
			t.Errorf("the last %d bytes of record %d are zeros, and the log opened up to %d", end-sector, i, last)
		}
	}
	if tried == 0 {
		t.Fatal("no record of the sample crosses the end of a sector")
	}
}

// One flipped bit can make a length zero, which looks like the end of the log. Near the end, too few records follow to
// be recognized, but the record's own content shows that it was written.
func TestALengthOfZeroNearTheEndIsReported(t *testing.T) {
	path := sample(t)
	file, content, records := lastSegment(t, path)
	for _, at := range records[len(records)-3 : len(records)-1] {
		if (at+headerSize)%sectorSize == 0 {
			continue // a sector that ends with the header looks unwritten
		}
		damaged := slices.Clone(content)
		clear(damaged[at : at+headerSize])
		if last, err := openWith(t, path, file, damaged); err == nil {
			t.Errorf("the record at %d has the length 0, and the log opened up to %d", at, last)
		}
	}
}

// A flipped bit in log or snapshot is always reported with the file, and never taken for a torn write (F4).
func TestAFlippedBitIsReported(t *testing.T) {
	path := sample(t)
	file, content, records := lastSegment(t, path)
	step := 7
	if storetest.All() {
		step = 1
	}
	flip := func(file string, content []byte, at int, bit uint, what string, args ...any) {
		t.Helper()
		damaged := slices.Clone(content)
		damaged[at] ^= 1 << bit
		last, err := openWith(t, path, file, damaged)
		where := fmt.Sprintf("bit %d at offset %d of %s (%s)", bit, at, filepath.Base(file), fmt.Sprintf(what, args...))
		if err == nil {
			t.Errorf("%s was flipped, and the log opened up to %d", where, last)
		} else if !strings.Contains(err.Error(), filepath.Base(file)) {
			t.Errorf("%s was flipped, and the error does not name the file: %v", where, err)
		}
	}
	count := len(records) - 1
	for i, at := range records[:count] {
		if i > 1 && i < count-3 && i%(5*step) != 0 {
			continue
		}
		end, _, _ := parseHeader(content, at)
		// The highest byte of the length has only the length of the padding.
		for bit := uint(i) % 3; bit < 56; bit += 3 * uint(step/3+1) {
			if i >= count-2 && (at+headerSize)%sectorSize == 0 && end-at-headerSize == 1<<bit {
				continue // the header, which is all that this record has in its sector, would look unwritten
			}
			flip(file, content, at+int(bit/8), bit%8, "length of record %d of %d", i, count)
		}
		for _, where := range []int{at + headerSize, at + headerSize + 2, (at + headerSize + end) / 2, end - 1} {
			// If only zeros are left in the record's last sector, nothing tells the damage from a torn write.
			sector := (end - 1) / sectorSize * sectorSize
			if rest := content[sector:min(sector+sectorSize, len(content))]; len(bytes.Trim(rest, "\x00")) <= 1 {
				continue
			}
			flip(file, content, where, uint(where)%8, "content of record %d of %d", i, count)
		}
	}
	snapshot := newest(t, path, "snap/*.snap")
	data := read(t, snapshot)
	for at := 0; at < len(data); at += 1 + len(data)*step/150 {
		flip(snapshot, data, at, uint(at)%8, "snapshot")
	}
	for at := 0; at < len(snapshotMagic)+chunkHeader; at += 1 + step/3 {
		flip(snapshot, data, at, uint(at)%8, "beginning of the snapshot")
	}
}

func TestARepairLeavesNoCopyOfTheSegment(t *testing.T) {
	path := sample(t)
	file, content, records := lastSegment(t, path)
	if err := os.WriteFile(file, content[:records[len(records)-1]-1], 0o600); err != nil {
		t.Fatal(err)
	}
	if last, err := open(path, testKey); err != nil || last != sampleLast-1 {
		t.Fatalf("the log ends at %d, want %d (%v)", last, sampleLast-1, err)
	}
	if left, _ := filepath.Glob(filepath.Join(walDir(path), "*.broken")); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}
