package compose

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

func TestFieldDecidesBeforeWords(t *testing.T) {
	const text = "services:\n  web:\n    image: nginx\n    hostname: web\n    ports: ['80:80']\n"
	s := mustLoad(t, Options{Files: []File{{"compose.yml", []byte(text)}}, Dir: t.TempDir()})
	keys := map[string]string{apierror.FieldPorts: "web.ports", "": "web.hostname", "New": "web.hostname"}
	for field, want := range keys {
		if got := s.LocateField("about a hostname", field, "services", "web").Error(); !strings.Contains(got, want) {
			t.Errorf("field %q: got %q, want %s", field, got, want)
		}
	}
}
