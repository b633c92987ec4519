package raftstore

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"

	"github.com/miniswarm/miniswarm/raftstore/internal/disk"
)

// hexID formats a raft id as raft itself does in its messages.
func hexID(id uint64) string { return strconv.FormatUint(id, 16) }

// raftLogger passes etcd raft's messages to slog. Raft's Info is Debug here: the store itself logs changes of role and
// membership.
type raftLogger struct{ log *slog.Logger }

func (l raftLogger) at(level slog.Level, text string) {
	attrs := []any{"detail", text}
	if level == slog.LevelWarn {
		attrs = append(attrs, "todo", "if this repeats, run 'miniswarm doctor' on this manager")
	}
	l.log.Log(context.Background(), level, "message from the raft library", attrs...)
}

func (l raftLogger) Debug(v ...any)              { l.at(slog.LevelDebug, fmt.Sprint(v...)) }
func (l raftLogger) Info(v ...any)               { l.at(slog.LevelDebug, fmt.Sprint(v...)) }
func (l raftLogger) Warning(v ...any)            { l.at(slog.LevelWarn, fmt.Sprint(v...)) }
func (l raftLogger) Error(v ...any)              { l.at(slog.LevelWarn, fmt.Sprint(v...)) }
func (l raftLogger) Debugf(f string, v ...any)   { l.format(slog.LevelDebug, f, v) }
func (l raftLogger) Infof(f string, v ...any)    { l.format(slog.LevelDebug, f, v) }
func (l raftLogger) Warningf(f string, v ...any) { l.format(slog.LevelWarn, f, v) }
func (l raftLogger) Errorf(f string, v ...any)   { l.format(slog.LevelWarn, f, v) }

func (l raftLogger) format(level slog.Level, f string, v []any) {
	if l.log.Enabled(context.Background(), level) {
		l.at(level, fmt.Sprintf(f, v...))
	}
}

// Raft calls Fatal and Panic when it finds its own state inconsistent. To continue would damage the log. The raft loop
// recovers from the panic and stops the store.

func (l raftLogger) Fatal(v ...any)            { panic(inconsistentLog(fmt.Sprint(v...))) }
func (l raftLogger) Fatalf(f string, v ...any) { panic(inconsistentLog(fmt.Sprintf(f, v...))) }
func (l raftLogger) Panic(v ...any)            { panic(inconsistentLog(fmt.Sprint(v...))) }
func (l raftLogger) Panicf(f string, v ...any) { panic(inconsistentLog(fmt.Sprintf(f, v...))) }

// inconsistentLog is raft's description of a state that should never occur.
type inconsistentLog string

func (e inconsistentLog) Error() string {
	return "the raft log of this manager is inconsistent (" + string(e) +
		"): the disk may have lost writes, or was restored from an older copy. " + disk.DamageHint
}
