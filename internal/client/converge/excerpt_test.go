package converge

import (
	"fmt"
	"strings"
	"testing"
)

func TestExcerptHasTheCause(t *testing.T) {
	// each returns 20 lines that differ in a letter, and in a number.
	each := func(format string) (text string) {
		for i := range 20 {
			text += strings.NewReplacer("$c", string(rune('a'+i)), "$n", fmt.Sprint(i)).Replace(format) + "\n"
		}
		return text
	}
	for name, c := range map[string]struct{ cause, after string }{
		"Java":     {`java.lang.NumberFormatException: For input string: "2s"`, each("\tat org.Error.$c(Main.java:$n)")},
		"Go":       {"panic: nil map", each("main.$c(0x1)\n\t/src/error$c.go:$n +0x1d")},
		"shutdown": {"no domain is configured", each("INFO stopped: worker-$c")},
		"probes":   {"relation orders does not exist", each(`10:00:$n "GET / HTTP/1.1" 500 Internal Server Error`)},
		"Python":   {"  File \"app.py\", line 3\n    import flask\nModuleNotFoundError: flask", each("INFO watching $c")},
		"Redis":    {">>> 'max-memory 100mb'\nBad directive", each("note $c")},
		"cascade":  {"cannot open /etc/key", each("module $c failed")},
		"usage":    {"flag provided but not defined: -log-levl", "Usage:\n" + each("  --flag-$c")},
		"last":     {"set PASSWORD", ""},
	} {
		lines := excerpt(strings.Split(strings.TrimSpace(each("loading $c")+c.cause+"\n"+c.after), "\n"))
		got := strings.Join(lines, "\n")
		if !strings.Contains(got, c.cause) || len(lines)-strings.Count(got, gap) > excerptLines {
			t.Errorf("%s:\n%s", name, got)
		}
	}
}
