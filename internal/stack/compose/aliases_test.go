package compose

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
)

// The keys that mean something else to docker stack deploy than to Compose.
func TestKeysMeanWhatTheyDoUnderCompose(t *testing.T) {
	const (
		aliases = "Services.#.TaskTemplate.Networks.#.Aliases"
		alias   = `Services.#.Labels.miniswarm\.alias`
		restart = "Services.#.TaskTemplate.RestartPolicy.Condition"
		tmpfs   = "Services.0.TaskTemplate.ContainerSpec.Mounts.#.TmpfsOptions"
	)
	for _, c := range []struct{ services, rest, path, want, note string }{
		{"db: {IMG, container_name: shop_database}", "", alias, `["shop_database"]`, ""},
		{"db: {IMG, container_name: shop_database}", "", aliases, `[[["db"]]]`, ""}, // no task is replaced
		{"db: {IMG, container_name: 7}", "", alias, `["7"]`, ""},
		{"db: {IMG, container_name: DB}", "", alias, `[]`, ""},
		{"db: {IMG, container_name: x, network_mode: host}", "", alias, `[]`, ""},
		{"db: {IMG, container_name: 'a b'}", "", alias, `[]`, "not a host name"},
		{"db: {IMG}, old: {IMG, container_name: db}", "", alias, `[]`, "refers to the service db"},

		{"a: {IMG, links: ['db:legacy']}, b: {IMG, links: ['db:legacy', a]}, db: {IMG}", "", aliases,
			`[[["a"]],[["b"]],[["db","legacy"]]]`, ""},
		{"a: {IMG, links: ['db:db', 'db:sql']}, db: {IMG, container_name: sql}", "", aliases, `[[["a"]],[["db"]]]`, ""},
		{"a: {IMG, links: ['x:db']}, b: {IMG, links: ['y:db']}, x: {IMG}, y: {IMG}", "", aliases,
			`[[["a"]],[["b"]],[["x"]],[["y"]]]`, "also refers to"},
		{"a: {IMG, links: ['db:x'], networks: [e, n]}, db: {IMG, networks: [e, n]}",
			"networks: {e: {external: true}, n: {}}", aliases, `[[["a"],["a"]],[["db"],["db","x"]]]`, ""},
		{"a: {IMG, links: ['db:x'], networks: [n]}, db: {IMG}", "networks: {n: {}}", aliases,
			`[[["a"]],[["db"]]]`, "share no network"},
		{"a: {IMG, links: ['db:x']}", "", aliases, `[[["a"]]]`, "db is not deployed"},

		{"web.app: {IMG, networks: [a.b]}", "networks: {a.b: {}}",
			"[Services.0.Name,Networks.0.Name,Services.0.TaskTemplate.Networks]",
			`["shop_web-app","shop_a-b",[{"Target":"shop_a-b","Aliases":["web.app","web-app"]}]]`, "dots"},

		{"a: {IMG, restart: 'no'}", "", restart, `["none"]`, "is not replaced"},
		{"a: {IMG, restart: no, deploy: {restart_policy: {condition: any}}}", "", restart, `["any"]`, "ignored"},
		{"a: {IMG, deploy: {restart_policy: {condition: always}}}", "", restart, `["any"]`, ""},
		{"a: {IMG, deploy: {restart_policy: {condition: unless-stopped}}}", "", restart, `["any"]`, ""},
		{"a: {IMG, command: httpd}, b: {IMG, depends_on: [a]}", "", restart, `[]`, ""},
		{"a: {IMG, command: serve, ports: [80]}, b: {IMG, depends_on: [a]}", "", restart, `[]`, ""},

		{"a: {IMG, tmpfs: ['/s:exec,mode=0700', '/t:exec,noexec,size=1']}", "", tmpfs,
			`[{"SizeBytes":1},{"Mode":448,"Options":[["exec"]]}]`, ""},

		{"a: {IMG}, b: {IMG, profiles: [p], secrets: [e, f], configs: [c]}",
			"secrets: {e: {environment: UNSET}, f: {file: ./missing}}\nconfigs: {c: {content: x}, d: {content: ''}}",
			"[Secrets,Configs.#.Name]", `[null,["shop_c"]]`, "no service of this deployment uses it"},
	} {
		text := "services: {" + strings.ReplaceAll(c.services, "IMG", "image: a") + "}\n" + c.rest
		t.Run(c.services, func(t *testing.T) {
			s := mustLoad(t, fileWith(text))
			specs, _ := json.Marshal(mustSpecs(t, s))
			if got := gjson.GetBytes(specs, c.path).Raw; got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
			notes := strings.Join(each(s.Notes, Note.String), "\n")
			if !strings.Contains(notes, c.note) || c.note == "" && notes != "" {
				t.Errorf("the notes are %q, want %q", notes, c.note)
			}
			for _, spec := range mustSpecs(t, s).Services {
				if key := s.ServiceKey("shop", spec.Name); s.services[key] == nil {
					t.Errorf("%s has the key %s", spec.Name, key)
				}
			}
			checkReadsBack(t, s)
			checkSameAsDocker(t, s)
		})
	}
}

func TestNamesAndContentsThatConflict(t *testing.T) {
	for text, want := range map[string]string{
		"services: {a.b: {image: a}, a-b: {image: a}}":                     "services.a.b: names in a cluster have no dots",
		"services: {a: {image: a}}\nnetworks: {a.b: {}, a-b: {}}":          "networks.a.b: names in a cluster have no dots",
		"services: {a: {image: a, secrets: [s]}}\nsecrets: {s: {file: x}}": "secrets.s.file: open",
		"services: {a: {image: a}}\nconfigs: {a: {name: n, content: x}, b: {name: n, content: y}}": "configs.b.name: " +
			"configs.a has the same name but different content",
	} {
		s, err := Load(fileWith(text))
		if err == nil {
			_, err = s.Specs("shop")
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}
