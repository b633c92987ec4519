package engineapi

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/testkit/enginemock"
)

func TestClientsOfAnyVersionOnEngine29(t *testing.T) {
	t.Parallel()
	engine := enginemock.Start(t, enginemock.Engine29, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		format := `{"Name":%q}` + "\n"
		if strings.HasSuffix(r.URL.Path, "/json") || strings.HasSuffix(r.URL.Path, "/networks") {
			format = `[{"Name":%q}]`
		}
		fmt.Fprintf(w, format, r.URL.Path+" "+string(body))
	})
	w := newWorld(t)
	w.serve(strings.TrimPrefix(engine.Host, "unix://"))
	w.api = nil // the mock's responses are not those of the API document
	for _, tt := range []struct {
		release      enginemock.Release
		method, path string
		body         any
		status       int
		want         string
	}{
		{enginemock.Engine29, "GET", "/v1.41/containers/json", nil, 200, "/v1.44/containers/json"},
		{enginemock.Engine29, "GET", "/v1.41/images/json", nil, 200, "/v1.44/images/json"},
		{enginemock.Engine29, "GET", "/v1.41/networks", nil, 200, "/v1.44/networks"},
		{enginemock.Engine29, "GET", "/v1.41/events", nil, 200, "/v1.44/events"},
		{enginemock.Engine29, "GET", "/v1.41/info", nil, 200, "/v1.44/info"},
		{enginemock.Engine29, "GET", "/v1.41/version", nil, 200, `"MinAPIVersion":"1.24","Version":"29.0.0"`},
		{enginemock.Engine29, "GET", "/version", nil, 200, `"ApiVersion":"1.51"`},
		{enginemock.Engine29, "HEAD", "/v1.41/containers/c/archive", nil, 200, ""},
		{enginemock.Engine29, "POST", "/v1.24/containers/c/start", nil, 200, "/v1.44/containers/c/start"},
		{enginemock.Engine29, "POST", "/v1.41/build", "context", 200, "/v1.44/build context"},
		{enginemock.Engine29, "GET", "/v1.53/images/json", nil, 200, "/v1.52/images/json"},
		{enginemock.Engine29, "POST", "/v1.53/build", "context", 400, "client version 1.53 is too new"},
		{enginemock.Engine29, "DELETE", "/v1.53/images/i", nil, 400, "client version 1.53 is too new"},
		{enginemock.Engine293, "POST", "/v1.41/build", "context", 200, "/v1.41/build context"},
		{enginemock.Engine293, "GET", "/v1.24/images/json", nil, 200, "/v1.40/images/json"},
		{enginemock.Engine293, "GET", "/_ping", nil, 200, "OK"},
	} {
		engine.Install(tt.release)
		a := w.do(tt.method, tt.path, tt.body)
		if a.status != tt.status || !strings.Contains(a.body, tt.want) || a.header.Get("Api-Version") != "1.51" {
			t.Errorf("%s %s on %s: %+v", tt.method, tt.path, tt.release.Version, a)
		}
	}
}

func TestFieldsOfNewerVersionsGiveAWarning(t *testing.T) {
	t.Parallel()
	a := newWorld(t).do("POST", "/v1.52/services/create", `{"Name":"web","TaskTemplate":`+
		`{"ContainerSpec":{"Image":"app:1"},"Resources":{"SwapBytes":0,"MemorySwappiness":null}}}`)
	if a.status != 201 || !json.Valid([]byte(a.body)) || !strings.Contains(a.body, "SwapBytes is ignored") ||
		strings.Contains(a.body, "MemorySwappiness") {
		t.Errorf("%+v", a)
	}
}
