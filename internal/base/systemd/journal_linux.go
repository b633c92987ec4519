package systemd

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"syscall"
)

// LogsToJournal reports whether standard error leads to the journal: see $JOURNAL_STREAM in systemd.exec(5).
func LogsToJournal() bool {
	var st syscall.Stat_t
	return syscall.Fstat(syscall.Stderr, &st) == nil && os.Getenv("JOURNAL_STREAM") == fmt.Sprint(st.Dev, ":", st.Ino)
}

// Journal takes the records of package slog, one in each write. It begins each with its priority, as in sd-daemon(3).
// Text loses its time, which the journal shows itself. JSON is for programs, and keeps it.
type Journal struct{ To io.Writer }

var (
	timeAndLevel = regexp.MustCompile(`^(?:(time=\S+ )level=|\{"time":"[^"]+","level":")([A-Z]+)`)
	priorities   = map[string]string{"DEBUG": "<7>", "INFO": "<6>", "WARN": "<4>", "ERROR": "<3>"}
)

func (j Journal) Write(record []byte) (int, error) {
	line := record
	if m := timeAndLevel.FindSubmatch(record); m != nil {
		line = slices.Concat([]byte(priorities[string(m[2])]), record[len(m[1]):])
	}
	if _, err := j.To.Write(line); err != nil {
		return 0, err
	}
	return len(record), nil
}
