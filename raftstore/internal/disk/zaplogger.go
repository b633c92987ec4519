package disk

import (
	"log/slog"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// walLogger returns the zap logger that etcd's write-ahead log needs. It passes warnings on to slog: slow disks,
// repairs.
func walLogger(log *slog.Logger) *zap.Logger {
	return zap.New(&zapCore{log: log, LevelEnabler: zapcore.WarnLevel})
}

type zapCore struct {
	zapcore.LevelEnabler
	log *slog.Logger
}

func (c *zapCore) With([]zapcore.Field) zapcore.Core { return c }
func (c *zapCore) Sync() error                       { return nil }

func (c *zapCore) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.Enabled(e.Level) {
		return ce.AddCore(e, c)
	}
	return ce
}

func (c *zapCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	enc := zapcore.NewMapObjectEncoder()
	for _, f := range fields {
		f.AddTo(enc)
	}
	c.log.Warn("write-ahead log warning", "detail", e.Message, "fields", enc.Fields,
		"todo", "if this repeats, check the load, free space and errors ('dmesg') of this manager's disk")
	return nil
}
