package e2e

import "time"

// brokenBehaviors returns releases that their users would call broken. The slowest come first.
func brokenBehaviors() []rolloutBehavior {
	return []rolloutBehavior{
		{
			name:    "never-listens",
			web:     rolloutService{domain: "www:8000", startFirst: true, rollsBack: true},
			v2:      map[string]string{"web": "-ports="},
			command: byDetachedDeploy,
			cause:   `listens on port 8000`,
			runs:    "web:v1", mayStillStart: true,
		},
		{ // The health check covers only the first port.
			name: "closes-a-port",
			web: rolloutService{
				does: "-ports 8000,8001", ports: []int{8000, 8001}, startFirst: true, fileCheck: true,
			},
			v2:      map[string]string{"web": "-ports 8000"},
			command: byDeployWithRollback,
			cause:   `listens on port 8001`,
			runs:    "web:v1", mayStillStart: true,
		},
		{
			name:    "binds-localhost",
			web:     rolloutService{ports: []int{8000}, startFirst: true, rollsBack: true, imageCheck: true},
			v2:      map[string]string{"web": "-bind 127.0.0.1"},
			command: byServiceUpdate("web"),
			cause:   `port 8000`,
			runs:    "web:v1", mayStillStart: true,
		},
		{
			name:    "stays-unavailable",
			web:     rolloutService{domain: "www:8000", replicas: 2, startFirst: true},
			v2:      map[string]string{"web": "-status 503"},
			command: byDeployWithRollback,
			cause:   `(status|returns|returned) 503`,
			runs:    "web:v1 web:v1", mayStillStart: true,
		},
		{ // The README's file and command.
			name:    "readme-not-found",
			web:     rolloutService{domain: "www:8000", replicas: 2, startFirst: true, built: true},
			v2:      map[string]string{"web": "-status 404"},
			command: byDeployWithRollback,
			cause:   `(status|returns|returned) 404`,
			runs:    "web:v1 web:v1",
		},
		{
			name:    "only-replica-errs",
			web:     rolloutService{domain: "www:8000"},
			v2:      map[string]string{"web": "-status 500"},
			command: byDeployWithRollback,
			cause:   `(status|returns|returned) 500`,
			runs:    "web:v1", failedVisits: briefOutage,
		},
		{ // The recipe of docs/updates.md, with failure_action: rollback.
			name: "healthy-not-found",
			web: rolloutService{
				domain: "www:8000", replicas: 2, startFirst: true, rollsBack: true, fileCheck: true,
			},
			v2:      map[string]string{"web": "-status 404"},
			command: byDeploy,
			cause:   `(status|returns|returned) 404`,
			runs:    "web:v1 web:v1",
		},
		{
			name:    "only-replica-not-found",
			web:     rolloutService{domain: "www:8000", rollsBack: true},
			v2:      map[string]string{"web": "-status 404"},
			command: byDetachedDeploy,
			cause:   `(status|returns|returned) 404`,
			runs:    "web:v1", failedVisits: briefOutage,
		},
		{ // The update pauses, and the other replica takes all requests.
			name:    "one-of-two-errs",
			web:     rolloutService{domain: "www:8000", replicas: 2, imageCheck: true},
			v2:      map[string]string{"web": "-status 500"},
			command: byDeploy,
			cause:   `(status|returns|returned) 500`,
			runs:    "web:v1( web:v2)?",
		},
		{
			name:    "hangs",
			web:     rolloutService{domain: "www:8000", startFirst: true, rollsBack: true},
			v2:      map[string]string{"web": "-hang-after 0"},
			command: byServiceUpdate("web"),
			cause:   `no response|not respond|timed out`,
			runs:    "web:v1",
		},
		{ // A connection pool leaks.
			name:    "hangs-later",
			web:     rolloutService{domain: "www:8000", fileCheck: true},
			v2:      map[string]string{"web": "-hang-after 5"},
			command: byDeployWithRollback,
			cause:   `no response|not respond|timed out`,
			runs:    "web:v1", failedVisits: briefOutage,
		},
		{
			name:    "redirects-forever",
			web:     rolloutService{domain: "www:8000", startFirst: true},
			v2:      map[string]string{"web": "-loop"},
			command: byDeployWithRollback,
			cause:   `redirect loop|too many redirects`,
			runs:    "web:v1",
		},
		{
			name:    "crashes",
			web:     rolloutService{ports: []int{8000}, replicas: 2, rollsBack: true},
			v2:      map[string]string{"web": "-ports= -lifetime 0s -exit 3"},
			command: byServiceUpdate("web"),
			cause:   `exiting with code 3`,
			runs:    "web:v1 web:v1",
		},
		{ // A server puts itself in the background.
			name:    "exits-at-once",
			web:     rolloutService{domain: "www:8000", startFirst: true},
			v2:      map[string]string{"web": "-ports= -lifetime 0s"},
			command: byDeployWithRollback,
			cause:   `exiting with code 0`,
			runs:    "web:v1",
		},
		{
			name:    "never-healthy",
			web:     rolloutService{ports: []int{8000}, startFirst: true, rollsBack: true, imageCheck: true},
			v2:      map[string]string{"web": "-unhealthy"},
			command: byDeploy,
			cause:   `the check has failed`, mayStillStart: true,
			runs: "web:v1",
		},
		{ // The worker outlives its monitor period, but not the release.
			name:    "worker-crashes-late",
			web:     rolloutService{ports: []int{8000}, startFirst: true},
			others:  rolloutServices{"worker": {does: "-ports="}},
			v2:      map[string]string{"web": "-start 70s", "worker": "-ports= -lifetime 12s -exit 3"},
			command: byDeployWithRollback,
			cause:   `exiting with code 3`,
			runs:    "web:v1 worker:v1",
		},
		{
			name:    "migration-fails",
			web:     rolloutService{domain: "www:8000", migratedBy: "migrate"},
			others:  rolloutServices{"migrate": {does: "-ports= -lifetime 1s", restart: "no"}},
			v2:      map[string]string{"web": "", "migrate": "-ports= -lifetime 10s -exit 3"},
			command: byDeploy,
			cause:   `exiting with code 3`,
			runs:    "web:v1",
		},
		{
			name:    "lone-migration-fails-late",
			web:     rolloutService{domain: "www:8000", startFirst: true},
			others:  rolloutServices{"migrate": {does: "-ports= -lifetime 1s", restart: "no"}},
			history: func(s *rolloutStack) { s.awaitExits("migrate", 1) },
			v2:      map[string]string{"web": "", "migrate": "-ports= -lifetime 90s -exit 3"},
			command: byDeployWithRollback,
			cause:   `exiting with code 3`,
			runs:    "web:v1",
		},
		{
			name:    "wrong-database",
			web:     rolloutService{domain: "www:8000", startFirst: true, dependsOn: "db"},
			others:  rolloutServices{"db": {}},
			v2:      map[string]string{"web": "-needs db:5432"},
			command: byDeployWithRollback,
			cause:   `no database`,
			runs:    "db:v1 web:v1",
		},
		{
			name:    "backend-breaks-site",
			web:     rolloutService{domain: "www:8000", does: "-backend api:8000", dependsOn: "api"},
			others:  rolloutServices{"api": {rollsBack: true}},
			v2:      map[string]string{"api": "-status 500"},
			command: byServiceUpdate("api"),
			cause:   `(status|returns|returned) 500`,
			runs:    "api:v1 web:v1", failedVisits: briefOutage,
		},
		{ // The rollback must skip both broken versions.
			name: "after-a-broken-update",
			web:  rolloutService{domain: "www:8000"},
			history: func(s *rolloutStack) {
				s.edit("web", "broken", behaving("-status 404"))
				s.fails(byServiceUpdate("web")(s))
			},
			v2:      map[string]string{"web": "-ports= -lifetime 0s -exit 3"},
			command: byDeploy,
			cause:   `exiting with code 3`,
			then:    func(s *rolloutStack) { s.succeeds(byStackRollback(s)) },
			runs:    "web:v1", failedVisits: briefOutage,
		},
		{ // Being no worse than a failed release is not enough.
			name: "broken-twice",
			web:  rolloutService{domain: "www:8000"},
			history: func(s *rolloutStack) {
				s.edit("web", "broken", behaving("-status 500"))
				s.fails(s.deploy())
			},
			v2:      map[string]string{"web": "-status 500"},
			command: byDeployWithRollback,
			cause:   `(status|returns|returned) 500`,
			runs:    "web:v1", failedVisits: briefOutage,
		},
		{
			name:    "after-scaling-to-zero",
			web:     rolloutService{domain: "www:8000"},
			history: func(s *rolloutStack) { s.succeeds(s.run("service", "scale", s.name+"_web=0")) },
			v2:      map[string]string{"web": "-status 404"},
			command: byDeploy,
			cause:   `(status|returns|returned) 404`,
			then:    func(s *rolloutStack) { s.succeeds(s.run("stack", "rollback", s.name, "1")) },
			runs:    "web:v1", failedVisits: briefOutage,
		},
		{ // As with Django's ALLOWED_HOSTS. Visitors stay at the old domain.
			name: "rejects-new-domain",
			web:  rolloutService{domain: "www:8000", does: "-host www."},
			edit: func(s *rolloutStack) {
				s.edit("web", "v1", func(v *rolloutService) { v.domain = "shop:8000" })
			},
			command: byDeployWithRollback,
			cause:   `(status|returns|returned) 400`,
			runs:    "web:v1", failedVisits: briefOutage,
		},
		{ // The old version's first response is slow.
			name:    "after-idling",
			web:     rolloutService{domain: "www:8000", startFirst: true, does: "-cold 6s"},
			history: func(s *rolloutStack) { time.Sleep(15 * time.Second) },
			v2:      map[string]string{"web": "-status 404"},
			command: byDeployWithRollback,
			cause:   `(status|returns|returned) 404`,
			runs:    "web:v1",
		},
		{
			name:    "recovers",
			web:     rolloutService{domain: "www:8000", fileCheck: true},
			v2:      map[string]string{"web": "-status 500"},
			command: byDeploy,
			cause:   `(status|returns|returned) 500`,
			then: func(s *rolloutStack) {
				s.setStatus("web", 200)
				s.awaitOutcome("succeeded")
			},
			runs: "web:v2", page: "200 v2", failedVisits: briefOutage,
		},
		{
			name:    "backend-recovers",
			web:     rolloutService{domain: "www:8000", does: "-backend api:8000", dependsOn: "api"},
			others:  rolloutServices{"api": {fileCheck: true}},
			v2:      map[string]string{"api": "-status 500"},
			command: byDeploy,
			cause:   `(status|returns|returned) 500`,
			then: func(s *rolloutStack) {
				s.setStatus("api", 200)
				s.awaitOutcome("succeeded")
			},
			runs: "api:v2 web:v1", failedVisits: briefOutage,
		},
		{
			name: "missing-image",
			web:  rolloutService{domain: "www:8000"},
			edit: func(s *rolloutStack) {
				s.edit("web", "v2", func(v *rolloutService) { v.keys = composeKeys{"image": s.Registry() + "/typo"} })
			},
			command: byDeployWithRollback,
			cause:   `typo is neither in its registry nor on any node`,
			runs:    "web:v1",
		},
		{
			name: "bad-entrypoint",
			web:  rolloutService{ports: []int{8000}, replicas: 2, rollsBack: true},
			edit: func(s *rolloutStack) {
				s.edit("web", "v2", func(v *rolloutService) { v.keys = composeKeys{"entrypoint": "typo"} })
			},
			command: byDeploy,
			cause:   `executable file not found`,
			runs:    "web:v1 web:v1",
		},
		{
			name:    "crashes-after-listening",
			web:     rolloutService{domain: "www:8000", rollsBack: true},
			v2:      map[string]string{"web": "-lifetime 3s -exit 3"},
			command: byDeploy,
			cause:   `exiting with code 3`,
			runs:    "web:v1", failedVisits: briefOutage,
		},
		{ // A starting dependency excuses crashes only until it has started.
			name: "crashes-beside-database",
			web:  rolloutService{domain: "www:8000", startFirst: true},
			v2:   map[string]string{"web": "-ports= -lifetime 1s -exit 3", "db": "-start 10s"},
			edit: func(s *rolloutStack) {
				s.edit("web", "v2", func(v *rolloutService) { v.dependsOn = "db" })
			},
			command: byDeployWithRollback,
			cause:   `exiting with code 3`,
			runs:    "web:v1",
		},
		{
			name: "check-reaches-old-replica",
			web: rolloutService{
				domain: "www:8000", startFirst: true, rollsBack: true, keys: checkOf("http://web:8000/"),
			},
			v2:      map[string]string{"web": "-status 500"},
			command: byDeploy,
			cause:   `(status|returns|returned) 500`,
			runs:    "web:v1",
		},
		{
			name:    "broken-login-page",
			web:     rolloutService{domain: "www:8000", startFirst: true, rollsBack: true},
			v2:      map[string]string{"web": "-login -status 500"},
			command: byDetachedDeploy,
			cause:   `(status|returns|returned) 500`,
			runs:    "web:v1",
		},
	}
}
