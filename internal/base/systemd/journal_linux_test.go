package systemd

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"
)

func TestJournal(t *testing.T) {
	var out strings.Builder
	opts := &slog.HandlerOptions{Level: slog.LevelDebug}
	for level, priority := range map[slog.Level]string{
		slog.LevelDebug: "<7>", slog.LevelInfo: "<6>", slog.LevelWarn: "<4>", slog.LevelError: "<3>",
	} {
		for want, handler := range map[string]slog.Handler{
			`level=\w+ msg=`:        slog.NewTextHandler(Journal{&out}, opts),
			`\{"time":".*","level"`: slog.NewJSONHandler(Journal{&out}, opts),
		} {
			out.Reset()
			slog.New(handler).Log(t.Context(), level, "time=0 level=ERROR")
			if !regexp.MustCompile("^" + priority + want + ".*time=0 level=ERROR.*\n$").MatchString(out.String()) {
				t.Errorf("%s becomes %q, want %s%s", level, out.String(), priority, want)
			}
		}
	}
}
