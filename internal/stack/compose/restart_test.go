package compose

import "testing"

func TestMayBeInit(t *testing.T) {
	const db = "\n  db: {image: a, restart: always}"
	for keys, want := range map[string]bool{
		db:                                   true,
		"depends_on: [db]\n  db: {image: a}": true,
		"healthcheck: {disable: true}" + db:  true,

		"\n  db: {image: a}":                         false,
		"restart: always":                            false,
		"ports: [80]" + db:                           false,
		"expose: [80]" + db:                          false,
		"network_mode: host" + db:                    false,
		"healthcheck: {test: ok}" + db:               false,
		"labels: [miniswarm.domain=a.test]" + db:     false,
		"deploy: {replicas: 2}" + db:                 false,
		"deploy: {mode: global}" + db:                false,
		"deploy: {restart_policy: {delay: 1h}}" + db: false,

		"\n  app: {image: a, depends_on: {web: {condition: service_healthy}}}": false,
	} {
		if got := MayBeInit(mustLoad(t, fileWith(web+"    "+keys)), "web"); got != want {
			t.Errorf("%q: got %t", keys, got)
		}
	}
}
