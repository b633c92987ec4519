package e2e

// goodBehaviors returns releases that their users would call good.
func goodBehaviors() []rolloutBehavior {
	return []rolloutBehavior{
		{ // Until its ready timeout, the worker looks like a migration.
			name:    "repairs-worker-that-quit",
			web:     rolloutService{domain: "www:8000"},
			others:  rolloutServices{"worker": {does: "-ports= -lifetime 1s", restart: "no"}},
			history: func(s *rolloutStack) { s.awaitExits("worker", 1) },
			v2:      map[string]string{"web": "", "worker": "-ports="},
			command: byDeployWithRollback,
			runs:    "web:v2 worker:v2", mayStillStart: true,
		},
		{ // It never passes the site's health check, and outlasts the ready timeout.
			name:    "long-lone-migration",
			web:     rolloutService{domain: "www:8000", imageCheck: true},
			others:  rolloutServices{"migrate": {does: "-ports= -lifetime 1s", restart: "no", imageCheck: true}},
			history: func(s *rolloutStack) { s.awaitExits("migrate", 1) },
			v2:      map[string]string{"web": "", "migrate": "-ports= -lifetime 320s"},
			command: byDeployWithRollback,
			then:    func(s *rolloutStack) { s.expectRunning("web:v2") },
			runs:    "web:v2", mayStillStart: true,
		},
		{
			name:    "starts-slowly",
			web:     rolloutService{ports: []int{8000}, startFirst: true, rollsBack: true},
			v2:      map[string]string{"web": "-start 70s"},
			command: byDetachedDeploy,
			runs:    "web:v2",
		},
		{ // It passes its health check, but responds with 503 at first.
			name:    "warms-up",
			web:     rolloutService{domain: "www:8000", startFirst: true, rollsBack: true, imageCheck: true},
			v2:      map[string]string{"web": "-warmup 70s"},
			command: byDeploy,
			runs:    "web:v2",
		},
		{
			name: "stops-slowly",
			web: rolloutService{
				ports: []int{8000}, does: "-shutdown 80s", keys: composeKeys{"stop_grace_period": "3m"},
			},
			v2:      map[string]string{"web": ""},
			command: byDeploy,
			then:    func(s *rolloutStack) { s.expectRunning("web:v2") },
			runs:    "web:v2", failedVisits: briefOutage,
		},
		{
			name: "awaits-database",
			web:  rolloutService{ports: []int{8000}, startFirst: true},
			v2:   map[string]string{"web": "-awaits db:8000", "db": "-start 45s"},
			edit: func(s *rolloutStack) {
				s.edit("web", "v2", func(v *rolloutService) { v.dependsOn = "db" })
			},
			command: byDeployWithRollback,
			runs:    "db:v2 web:v2",
		},
		{
			name: "errs-until-database-starts",
			web:  rolloutService{domain: "www:8000", startFirst: true},
			v2:   map[string]string{"web": "-backend db:8000", "db": "-start 50s"},
			edit: func(s *rolloutStack) {
				s.edit("web", "v2", func(v *rolloutService) { v.dependsOn = "db" })
				s.edit("db", "v2", func(v *rolloutService) { v.fileCheck = true })
			},
			command: byDeployWithRollback,
			runs:    "db:v2 web:v2",
		},
		{ // The site's check tolerates a cache that is down, but has no connect timeout.
			name:    "check-contacts-cache",
			web:     rolloutService{domain: "www:8000", replicas: 2, keys: checkOf("http://127.0.0.1:8000/cache")},
			others:  rolloutServices{"cache": {fileCheck: true}},
			v2:      map[string]string{"cache": "-start 22s"},
			command: byDeploy,
			then:    func(s *rolloutStack) { s.expectNoExits("web") },
			runs:    "cache:v2 web:v1 web:v1", page: "200 v1",
		},
		{
			name:    "changes-backend",
			web:     rolloutService{domain: "www:8000", does: "-backend api:8000", dependsOn: "api"},
			others:  rolloutServices{"api": {keys: composeKeys{"expose": []int{8000}}}},
			v2:      map[string]string{"api": "-start 8s"},
			command: byServiceUpdate("api"),
			runs:    "api:v2 web:v1", page: "200 v1",
		},
		{
			name:    "api-without-root-page",
			web:     rolloutService{domain: "www:8000", replicas: 2, rollsBack: true, does: "-status 404"},
			v2:      map[string]string{"web": "-status 404"},
			command: byDeploy,
			runs:    "web:v2 web:v2", oldPage: "404 v1", page: "404 v2",
		},
		{
			name: "removes-a-port",
			web:  rolloutService{does: "-ports 8000,8001", ports: []int{8000, 8001}, startFirst: true},
			v2:   map[string]string{"web": ""},
			edit: func(s *rolloutStack) {
				s.edit("web", "v2", func(v *rolloutService) { v.ports = []int{8000} })
			},
			command: byDeployWithRollback,
			runs:    "web:v2",
		},
		{ // Visitors try the new domain before it exists.
			name: "renames-domain",
			web:  rolloutService{domain: "www:8000", startFirst: true},
			edit: func(s *rolloutStack) {
				s.edit("web", "v2", func(v *rolloutService) { v.domain = "shop:8000" })
			},
			command: byDeployWithRollback,
			runs:    "web:v2", failedVisits: briefOutage,
		},
		{
			name:    "errs-briefly",
			web:     rolloutService{domain: "www:8000", startFirst: true, rollsBack: true},
			v2:      map[string]string{"web": "-warmup 15s -warmup-status 500"},
			command: byServiceUpdate("web"),
			runs:    "web:v2",
		},
		{ // As Tomcat does until it has deployed the application.
			name:    "not-found-briefly",
			web:     rolloutService{domain: "www:8000", replicas: 2},
			v2:      map[string]string{"web": "-warmup 15s -warmup-status 404"},
			command: byDeployWithRollback,
			runs:    "web:v2 web:v2",
		},
		{
			name:    "readme",
			web:     rolloutService{domain: "www:8000", replicas: 2, startFirst: true, built: true},
			v2:      map[string]string{"web": ""},
			command: byDeployWithRollback,
			runs:    "web:v2 web:v2",
		},
		{
			name:    "only-replica",
			web:     rolloutService{domain: "www:8000", fileCheck: true},
			v2:      map[string]string{"web": "-start 5s"},
			command: byDeploy,
			runs:    "web:v2",
		},
		{
			name:    "responds-slowly",
			web:     rolloutService{domain: "www:8000", startFirst: true},
			v2:      map[string]string{"web": "-delay 6s"},
			command: byDeployWithRollback,
			runs:    "web:v2",
		},
		{
			name:    "cold-cache",
			web:     rolloutService{domain: "www:8000", startFirst: true, rollsBack: true},
			v2:      map[string]string{"web": "-cold 12s"},
			command: byDeploy,
			runs:    "web:v2",
		},
		{
			name:    "adds-basic-auth",
			web:     rolloutService{domain: "www:8000", replicas: 2, rollsBack: true},
			v2:      map[string]string{"web": "-status 401"},
			command: byServiceUpdate("web"),
			runs:    "web:v2 web:v2", page: "401 v2",
		},
		{
			name:    "limits-the-rate",
			web:     rolloutService{domain: "www:8000", startFirst: true, fileCheck: true},
			v2:      map[string]string{"web": "-status 429"},
			command: byDeployWithRollback,
			runs:    "web:v2", page: "429 v2",
		},
		{
			name:    "adds-a-login",
			web:     rolloutService{domain: "www:8000", rollsBack: true},
			v2:      map[string]string{"web": "-login"},
			command: byDetachedDeploy,
			runs:    "web:v2",
		},
		{
			name:    "needs-a-cookie",
			web:     rolloutService{domain: "www:8000", startFirst: true},
			v2:      map[string]string{"web": "-cookie"},
			command: byDeployWithRollback,
			runs:    "web:v2",
		},
		{ // A published port promises no page at /.
			name:    "port-without-a-page",
			web:     rolloutService{ports: []int{8000}, startFirst: true, rollsBack: true},
			v2:      map[string]string{"web": "-status 404"},
			command: byServiceUpdate("web"),
			runs:    "web:v2", page: "404 v2",
		},
		{
			name: "changes-domain-port",
			web:  rolloutService{domain: "www:8000", startFirst: true},
			v2:   map[string]string{"web": "-ports 9000"},
			edit: func(s *rolloutStack) {
				s.edit("web", "v2", func(v *rolloutService) { v.domain = "www:9000" })
			},
			command: byDeployWithRollback,
			runs:    "web:v2",
		},
		{
			name: "changes-target-port",
			web:  rolloutService{ports: []int{8000}, replicas: 2, startFirst: true},
			v2:   map[string]string{"web": "-ports 9000"},
			edit: func(s *rolloutStack) {
				s.edit("web", "v2", func(v *rolloutService) { v.ports = []int{9000} })
			},
			command: byDeployWithRollback,
			runs:    "web:v2 web:v2",
		},
		{
			name:    "unused-port",
			web:     rolloutService{ports: []int{8001, 8000}, startFirst: true, fileCheck: true},
			v2:      map[string]string{"web": ""},
			command: byDeployWithRollback,
			runs:    "web:v2",
		},
		{
			name:    "worker-exits-by-design",
			web:     rolloutService{domain: "www:8000"},
			others:  rolloutServices{"worker": {does: "-ports= -lifetime 20s", restart: "always"}},
			history: func(s *rolloutStack) { s.awaitExits("worker", 2) },
			v2:      map[string]string{"web": ""},
			command: byDeployWithRollback,
			runs:    "web:v2 worker:v1",
		},
		{
			name:    "new-worker-exits-by-design",
			web:     rolloutService{domain: "www:8000", startFirst: true},
			others:  rolloutServices{"worker": {does: "-ports=", restart: "always"}},
			v2:      map[string]string{"web": "-start 50s", "worker": "-ports= -lifetime 15s"},
			command: byDeployWithRollback,
			runs:    "web:v2 worker:v2",
		},
		{ // The release has not caused the problem.
			name:    "worker-was-crashing",
			web:     rolloutService{domain: "www:8000"},
			others:  rolloutServices{"worker": {does: "-ports= -lifetime 40s -exit 3", restart: "always"}},
			history: func(s *rolloutStack) { s.awaitExits("worker", 2) },
			v2:      map[string]string{"web": ""},
			command: byDeployWithRollback,
			runs:    "web:v2 worker:v1",
		},
		{ // It exits until the database listens.
			name: "waits-for-new-database",
			web:  rolloutService{domain: "www:8000", startFirst: true, restart: "always"},
			v2:   map[string]string{"web": "-needs db:8000", "db": "-start 10s"},
			edit: func(s *rolloutStack) {
				s.edit("web", "v2", func(v *rolloutService) { v.dependsOn = "db" })
			},
			command: byDeployWithRollback,
			runs:    "db:v2 web:v2",
		},
		{
			name:    "waits-for-its-database",
			web:     rolloutService{domain: "www:8000", rollsBack: true, restart: "always", dependsOn: "db"},
			others:  rolloutServices{"db": {fileCheck: true}},
			v2:      map[string]string{"web": "-needs db:8000", "db": "-start 15s"},
			command: byDeploy,
			runs:    "db:v2 web:v2", failedVisits: briefOutage,
		},
		{ // The migration inherits the site's health check from the image.
			name:    "long-migration",
			web:     rolloutService{domain: "www:8000", imageCheck: true, migratedBy: "migrate"},
			others:  rolloutServices{"migrate": {does: "-ports= -lifetime 1s", restart: "no", imageCheck: true}},
			v2:      map[string]string{"web": "", "migrate": "-ports= -lifetime 30s"},
			command: byDeployWithRollback,
			runs:    "web:v2",
		},
		{ // The owner takes the site down to fix a failed migration.
			name: "in-maintenance",
			web: rolloutService{
				domain: "www:8000", does: "-backend api:8000", dependsOn: "api", migratedBy: "migrate",
			},
			others: rolloutServices{"api": {}, "migrate": {does: "-ports= -lifetime 1s", restart: "no"}},
			history: func(s *rolloutStack) {
				s.edit("migrate", "broken", behaving("-ports= -lifetime 1s -exit 3"))
				s.fails(s.deploy())
				s.setStatus("api", 503)
			},
			v2:      map[string]string{"web": "-backend api:8000", "migrate": "-ports= -lifetime 1s"},
			command: byDeploy,
			then:    func(s *rolloutStack) { s.setStatus("api", 200) },
			runs:    "api:v1 web:v2", failedVisits: briefOutage,
		},
		{
			name: "fixes-a-crash",
			web:  rolloutService{domain: "www:8000", replicas: 2},
			history: func(s *rolloutStack) {
				s.edit("web", "broken", behaving("-ports= -lifetime 0s -exit 3"))
				s.fails(s.deploy())
			},
			v2:      map[string]string{"web": ""},
			command: byDeploy,
			runs:    "web:v2 web:v2",
		},
		{
			name: "stack-rollback",
			web:  rolloutService{domain: "www:8000", replicas: 2, startFirst: true},
			history: func(s *rolloutStack) {
				s.edit("web", "v2", behaving("-warmup 15s"))
				s.succeeds(s.deploy())
				s.edit("web", "v1", behaving(""))
				s.succeeds(s.deploy())
			},
			command: byStackRollback,
			runs:    "web:v2 web:v2",
		},
		{
			name: "service-rollback", mayStillStart: true,
			web: rolloutService{ports: []int{8000}, replicas: 2, imageCheck: true},
			history: func(s *rolloutStack) {
				s.edit("web", "broken", behaving("-unhealthy"))
				s.fails(s.deploy())
			},
			command: byServiceRollback,
			runs:    "web:v1 web:v1", page: "200 v1",
		},
	}
}
