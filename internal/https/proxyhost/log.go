package proxyhost

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"maps"
	"slices"
)

// maxCrashLines bounds how much of a crash is logged. Go prints the cause first, then perhaps every goroutine.
const maxCrashLines = 50

// relayLog copies a proxy's standard error into the daemon's log until it ends.
func relayLog(ctx context.Context, from io.Reader, to *slog.Logger) {
	lines, crashLines := bufio.NewReader(from), 0
	for {
		line, _, err := lines.ReadLine()
		if err != nil {
			return
		}
		var record map[string]any
		if json.Unmarshal(line, &record) != nil {
			if crashLines++; crashLines <= maxCrashLines && len(line) > 0 {
				to.Error("proxy printed an error", "line", string(line), "todo", "please report this as a bug")
			}
			continue
		}
		var level slog.Level
		levelText, _ := record[slog.LevelKey].(string)
		_ = level.UnmarshalText([]byte(levelText)) // Info otherwise
		message, _ := record[slog.MessageKey].(string)
		var attrs []slog.Attr
		for _, key := range slices.Sorted(maps.Keys(record)) {
			if key != slog.LevelKey && key != slog.MessageKey && key != slog.TimeKey {
				attrs = append(attrs, slog.Any(key, record[key]))
			}
		}
		to.LogAttrs(ctx, level, message, attrs...)
	}
}
