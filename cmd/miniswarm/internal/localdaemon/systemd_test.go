package localdaemon

import (
	"bytes"
	"testing"
)

func TestSystemdUnitQuotesThePathOfTheBinary(t *testing.T) {
	for _, tt := range []struct{ path, want string }{
		{"/usr/local/bin/miniswarm", `ExecStart="/usr/local/bin/miniswarm" daemon`},
		{"/home/a b/50%/miniswarm", `ExecStart="/home/a b/50%%/miniswarm" daemon`},
	} {
		if text := unitText(tt.path); !bytes.Contains(text, []byte("\n"+tt.want+"\n")) {
			t.Errorf("unit for %s:\n%swant %s", tt.path, text, tt.want)
		}
	}
}

func TestOnlyGeneratedUnitsAreReplaced(t *testing.T) {
	generated := string(unitText("/old/miniswarm"))
	for text, want := range map[string]bool{
		generated: true,
		"[Service]\nExecStart=\"/old/miniswarm\" daemon\nRestart=always\n":   true,
		"[Service]\nExecStart=\"/old/miniswarm\" daemon --log-level debug\n": false,
		generated + "Alias=m.service\n":                                      false,
		"":                                                                   false,
	} {
		if isGeneratedUnit([]byte(text)) != want {
			t.Errorf("generated is not %v for:\n%s", want, text)
		}
	}
}
