package dockercli

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/docker/docker/pkg/stdcopy"
)

func TestBrokenLogStreamHasAdvice(t *testing.T) {
	for _, stream := range []string{"\x01\x00", "\x01\x00\x00\x00\x00\x00\x00\x09half"} {
		err := copyFrames(io.Discard, io.Discard, strings.NewReader(stream))
		if err == nil || !strings.Contains(err.Error(), "'miniswarm doctor'") {
			t.Errorf("%q: %v", stream, err)
		}
	}
}

func TestLogFormat(t *testing.T) {
	for want, format := range map[string]logFormat{
		"web.10.0123456789ab@vm1    | a 100%\nweb.2.0123456789ab@vm1     | b\n":     {},
		"\x1b[36mweb.10@vm1\x1b[0m    | a 100%\n\x1b[33mweb.2@vm1\x1b[0m     | b\n": {noTaskIDs: true, color: true},
		"s.10.0123456789abcd@n    | a 100%\ns.2.0123456789abcd@n     | b\n":         {noResolve: true, noTrunc: true},
		"web.10@vm1    | app=x,y a 100%\nweb.2@vm1     | app=x,y b\n":               {noTaskIDs: true, details: true},
		"TIME a 100%\nTIME b\n": {raw: true, timestamps: true, color: true},
	} {
		var stream bytes.Buffer
		frame := func(slot int, text string) {
			stamp := map[bool]string{true: "TIME "}[format.timestamps]
			fmt.Fprintf(stdcopy.NewStdWriter(&stream, stdcopy.Stdout), "%sapp=x%%2Cy,com.docker.swarm.node.id=n,"+
				"com.docker.swarm.service.id=s,com.docker.swarm.task.id=0123456789abcd,miniswarm.node.name=vm1,"+
				"miniswarm.service.name=web,miniswarm.task.slot=%d %s", stamp, slot, text)
		}
		frame(10, "a 1")
		frame(10, "00%") // the second piece of a last line without an end
		frame(2, "b\n")
		var out strings.Builder
		if err := format.print(&out, &out, &stream); err != nil || out.String() != want {
			t.Errorf("%+v: %q, %v; want %q", format, out.String(), err, want)
		}
	}
}
