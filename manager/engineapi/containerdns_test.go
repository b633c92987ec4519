package engineapi

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestContainersOnInternalNetworksAskTheNodesDNSServer(t *testing.T) {
	t.Parallel()
	const own = "nameserver 10.0.1.2\noptions edns0\n"
	bind := regexp.MustCompile(`"([^"]+):/etc/resolv.conf:ro,z"`)
	for _, c := range []struct {
		version    string
		internal   bool
		host, want string
	}{
		{"25.0.17", true, `"Binds":["/a:/b"`, own},
		{"26.1.2", true, `"DnsSearch":["a.example"`, own + "search a.example\n"},
		{"26.1.3", true, `"Binds":[`, ""},
		{"25.0.17", false, `"Binds":[`, ""},
		{"25.0.17", true, `"Dns":["10.0.1.53"`, ""},
		{"25.0.17", true, `"Binds":["/mine:/etc/resolv.conf"`, ""},
		{"25.0.17", true, `"Mounts":[{"Target":"/etc/resolv.conf"}`, ""},
		{"25.0.17", true, `"NetworkMode":"bridge","Binds":[`, ""},
	} {
		w := newWorld(t)
		cfg := w.api.cfg
		cfg.ResolvConfDir = t.TempDir()
		server, err := NewServer(cfg)
		if err != nil {
			t.Fatal(err)
		}
		w.api = server
		w.api.engine.Client = directClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/networks/front" {
				w.WriteHeader(http.StatusNotFound)
			}
			fmt.Fprintf(w, `{"Version":%q,"Internal":%t}`, c.version, c.internal)
		}))
		w.http = directClient(w.api.Socket())
		asked, _ := w.engine.containers(), w.attachments()
		a := w.do("POST", "/containers/create", `{"HostConfig":{"DnsOptions":["ndots:2","edns0"],`+c.host+`]},`+
			`"NetworkingConfig":{"EndpointsConfig":{"front":{}}}}`)
		request := asked()
		var got []byte
		m := bind.FindStringSubmatch(request)
		if m != nil {
			got, _ = os.ReadFile(m[1])
		}
		if a.status != http.StatusCreated || string(got) != c.want || c.want != "" && !strings.Contains(request, c.host) {
			t.Errorf("%+v: status %d, resolv.conf %q, request %s", c, a.status, got, request)
		}
	}
}
