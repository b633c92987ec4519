package sim

import (
	"net/http"
	"time"
)

const (
	mainPort, secondPort = 8000, 9000
	oldDomain, newDomain = "shop.test", "store.test" // the cluster's own CA certifies these
	// usualStartup is how long an ordinary server takes to listen.
	usualStartup = 300 * time.Millisecond
)

// behavior is a change of a stack. It is good or broken by what its users would say, never by the product's rules.
type behavior struct {
	name string
	// symptom is how a broken behavior shows, and 0 for a good one.
	symptom  symptom
	old, new stackVersion
	// subject is the service whose change matters; "": web.
	subject string
	// startup is how long a good replica takes to replace another. The start period of the health check covers it.
	startup time.Duration
	// noStartPeriod leaves that start period out.
	noStartPeriod bool
	// monitor is update_config.monitor; 0: the default.
	monitor time.Duration
	// status is what visitors should get from either version, besides 200.
	status int
	// only selects the cases in which the behavior exists; nil: all.
	only func(rolloutCase) bool

	failsCheck  bool // the health check notices the symptom
	looksReady  bool // the symptom shows only after a replica gets traffic, or in another service
	warmsUp     bool // it listens before it works
	maintenance bool // maintenance mode is on during the command
	prompt      bool // the command must end before any timeout could
}

type symptom int

const (
	exits       symptom = iota + 1 // or never starts
	closedPort                     // it runs, but does not listen
	wrongPage                      // 4xx, 500, a redirect loop or a hang
	unavailable                    // 502 to 504, which could be a slow start
)

func (b *behavior) isGood() bool { return b.symptom == 0 }

// stackVersion has the services of a Compose file. A service whose program is the same in two versions keeps its image.
type stackVersion map[string]stackService

type stackService struct {
	*program
	// declared are the ports in the image's EXPOSE. The first of web's is exposed as the case says, and the others are
	// published.
	declared []uint16
	domain   string // "": oldDomain
	keys     string // one more line for the Compose file
	tag      string // of its image; "": by its version's place in the behavior
	// sharesImage gives it the HEALTHCHECK of web's image.
	sharesImage bool
}

func (s stackService) withKeys(keys string) stackService { s.keys = keys; return s }
func (s stackService) tagged(tag string) stackService    { s.tag = tag; return s }
func (s stackService) at(domain string) stackService     { s.domain = domain; return s }

func (s stackService) declaring(ports ...uint16) stackService { s.declared = ports; return s }

// server returns a service that declares the ports on which it listens, by default mainPort.
func server(p program) stackService {
	if p.ports == nil {
		p.ports = []uint16{mainPort}
	}
	p.startup = max(p.startup, usualStartup)
	return stackService{program: &p, declared: p.ports}
}

func worker(p program) stackService { return stackService{program: &p, keys: "restart: always"} }

func site(p program) stackVersion { return stackVersion{"web": server(p)} }

// neverListens is a site whose program does not get as far as opening its port.
func neverListens(p program) stackVersion { return stackVersion{"web": worker(p).declaring(mainPort)} }

func withMigration(takes time.Duration, exitCode int) stackVersion {
	return stackVersion{
		"migrate": {program: &program{lifetime: takes, exitCode: exitCode}, keys: `restart: "no"`, sharesImage: true},
		"web":     server(program{}).withKeys("depends_on: {migrate: {condition: service_completed_successfully}}"),
	}
}

// withLoneMigration has a migration that no service waits for.
func withLoneMigration(takes time.Duration, exitCode int) stackVersion {
	v := withMigration(takes, exitCode)
	v["web"] = server(program{})
	return v
}

func always(p page) func(*replica, pageRequest) page {
	return func(*replica, pageRequest) page { return p }
}

// when responds with p while a condition holds, and otherwise with 200.
func when(holds func(*replica, pageRequest) bool, p page) func(*replica, pageRequest) page {
	return func(r *replica, req pageRequest) page {
		if holds(r, req) {
			return p
		}
		return page{status: http.StatusOK}
	}
}

// forwardsTo responds as another service does, or with 500 if that is down.
func forwardsTo(service string) func(*replica, pageRequest) page {
	return func(r *replica, req pageRequest) page {
		for r.isHeld(service) && r.sleep(time.Second) {
		}
		if to := r.call(service); to != nil {
			return to.respond(req)
		}
		return page{status: 500}
	}
}

func warmingUp(status int, d time.Duration) stackVersion {
	respond := when(func(r *replica, _ pageRequest) bool { return time.Since(r.started) < d }, page{status: status})
	return site(program{page: respond, health: respond})
}

func hasDomain(c rolloutCase) bool { return c.exposure == byDomain }
func isProbed(c rolloutCase) bool  { return hasDomain(c) || c.exposure == byHTTPPort }
func isExposed(c rolloutCase) bool { return c.exposure != unexposed }
func hasCheck(c rolloutCase) bool  { return c.check != noCheck }
func isUpdate(c rolloutCase) bool  { return c.history != firstRelease }

func goodBehaviors() []*behavior {
	const s = time.Second
	plain, twoPorts := site(program{}), program{ports: []uint16{mainPort, secondPort}}
	isFirst := func(r *replica, _ pageRequest) bool { return r.requests.Load() == 1 }
	lacksCookie := func(_ *replica, req pageRequest) bool { return req.cookie == "" }
	isRoot := func(_ *replica, req pageRequest) bool { return req.path == "/" }
	inMaintenance := func(r *replica, _ pageRequest) bool { return r.all.maintenance.Load() }
	cacheHangs := func(r *replica, _ pageRequest) bool { return r.isHeld("cache") }
	api := program{page: always(page{status: 404})}
	maintained := program{page: when(inMaintenance, page{status: 503})}
	rounds, crasher := worker(program{lifetime: 20 * s}), worker(program{lifetime: 12 * s, exitCode: 1})
	frontend := server(program{page: forwardsTo("api")})
	cached := server(program{health: when(cacheHangs, page{delay: forever})})
	withDatabase := func(web program, startup time.Duration) stackVersion {
		return stackVersion{"web": server(web).withKeys("depends_on: [db]"), "db": server(program{startup: startup})}
	}
	slowToStop := func() stackVersion {
		return stackVersion{"web": server(program{ignoresSIGTERM: true}).withKeys("stop_grace_period: 80s")}
	}
	return []*behavior{
		{name: "plain", old: plain, new: site(program{})},
		{name: "slow-start", old: plain, new: site(program{startup: 70 * s}), startup: 70 * s},
		{name: "always-outlasts-retries", old: site(program{startup: 40 * s}), new: site(program{startup: 55 * s}),
			startup: 55 * s, noStartPeriod: true, only: hasCheck},
		{name: "slow-stop", old: slowToStop(), new: slowToStop(), startup: 80 * s, only: isUpdate},
		{name: "warms-up-with-503", old: plain, new: warmingUp(503, 70*s), startup: 70 * s, warmsUp: true},
		{name: "warms-up-with-404", old: plain, new: warmingUp(404, 20*s), startup: 20 * s, warmsUp: true},
		{name: "slow-first-request", old: plain, startup: 12 * s,
			new: site(program{page: when(isFirst, page{status: 200, delay: 12 * s})})},
		{name: "slow-pages", old: plain, new: site(program{page: always(page{status: 200, delay: 6 * s})})},
		{name: "adds-basic-auth", old: plain, new: site(program{page: always(page{status: 401})}), status: 401},
		{name: "adds-login-page", old: plain,
			new: site(program{page: when(isRoot, page{status: 302, location: "/login"})})},
		{name: "cookie-redirect", old: plain,
			new: site(program{page: when(lacksCookie, page{status: 302, location: "/", cookie: "session=1"})})},
		{name: "api-without-root-page", old: site(api), new: site(api), status: 404},
		{name: "changes-port", old: plain, new: site(program{ports: []uint16{secondPort}})},
		{name: "removes-port", old: site(twoPorts), new: plain},
		{name: "unused-port", only: isExposed,
			old: stackVersion{"web": server(program{}).declaring(mainPort, secondPort)},
			new: stackVersion{"web": server(program{}).declaring(mainPort, secondPort)}},
		{name: "restores-unused-port", only: rolloutCase.isRollback, old: site(twoPorts), startup: 15 * s, prompt: true,
			new: stackVersion{"web": server(program{startup: 15 * s}).declaring(mainPort, secondPort)}},
		{name: "restores-api-without-root-page", only: rolloutCase.isRollback, old: plain, new: site(api), status: 404,
			prompt: true},
		{name: "renames-domain", old: plain, new: stackVersion{"web": server(program{}).at(newDomain)}, only: hasDomain},
		{name: "maintenance-mode", old: site(maintained), new: site(maintained), maintenance: true, status: 503},
		{name: "beside-worker-that-exits-by-design",
			old: stackVersion{"web": server(program{}), "worker": rounds},
			new: stackVersion{"web": server(program{}), "worker": rounds}},
		{name: "changes-worker-that-exits-by-design", subject: "worker",
			old: stackVersion{"web": plain["web"], "worker": rounds},
			new: stackVersion{"web": plain["web"], "worker": worker(*rounds.program)}},
		{name: "beside-worker-that-already-crashes",
			only: func(c rolloutCase) bool { return isUpdate(c) && !c.isRollback() && !hasCheck(c) },
			old:  stackVersion{"web": server(program{}), "worker": crasher},
			new:  stackVersion{"web": server(program{}), "worker": crasher}},
		{name: "exits-until-database-starts", old: plain, new: withDatabase(program{requires: "db"}, 10*s),
			startup: 20 * s},
		{name: "waits-for-database", old: plain, new: withDatabase(program{awaits: "db"}, 45*s), startup: 50 * s},
		{name: "errors-until-database-starts", old: plain, new: withDatabase(program{page: forwardsTo("db")}, 50*s),
			startup: 50 * s, warmsUp: true},
		{name: "long-migration", old: withMigration(s, 0), new: withMigration(40*s, 0)},
		{name: "long-lone-migration", old: withLoneMigration(s, 0), new: withLoneMigration(40*s, 0)},
		{name: "repairs-worker-that-quit",
			only: func(c rolloutCase) bool { return !c.isRollback() }, // after new, old is a broken release
			old:  stackVersion{"web": plain["web"], "worker": worker(program{lifetime: s}).withKeys(`restart: "no"`)},
			new:  stackVersion{"web": plain["web"], "worker": worker(program{}).withKeys(`restart: "no"`)}},
		{name: "changes-backend", subject: "api",
			old: stackVersion{"web": frontend, "api": server(program{})},
			new: stackVersion{"web": frontend, "api": server(program{startup: 8 * s})}},
		{name: "restarts-cache-that-check-contacts", subject: "cache", only: hasCheck,
			old: stackVersion{"web": cached, "cache": server(program{})},
			new: stackVersion{"web": cached, "cache": server(program{startup: 25 * s})}},
	}
}

func brokenBehaviors() []*behavior {
	const s = time.Second
	plain, fails := site(program{}), always(page{status: 500})
	isPoolEmpty := func(r *replica, _ pageRequest) bool { return r.requests.Load() > 4 }
	isUnknownHost := func(_ *replica, req pageRequest) bool { return req.host != oldDomain }
	// A check of http://web/ passes as long as the name leads to another version.
	reachesOwnVersion := func(r *replica, _ pageRequest) bool {
		to := r.call("web")
		return to == nil || to.image == r.image
	}
	brokenLogin := func(_ *replica, req pageRequest) page {
		if req.path == "/" {
			return page{status: 302, location: "/login"}
		}
		return page{status: 500}
	}
	frontend := server(program{page: forwardsTo("api")})
	checksHost := server(program{page: when(isUnknownHost, page{status: 400})})
	return []*behavior{
		{name: "missing-image", symptom: exits, old: plain, new: site(program{missing: true}),
			only: func(c rolloutCase) bool { return !c.isRollback() }}, // the nodes would still have it
		{name: "bad-entrypoint", symptom: exits, old: plain, new: site(program{startError: "executable file not found"})},
		{name: "crashes-at-start", symptom: exits, old: plain, new: neverListens(program{lifetime: s, exitCode: 1})},
		{name: "daemonizes", symptom: exits, old: plain, new: neverListens(program{lifetime: s})},
		{name: "late-crash", symptom: exits, old: plain, new: site(program{lifetime: 12 * s, exitCode: 1}),
			monitor: 20 * s, looksReady: true},
		{name: "crash-after-an-hour", symptom: exits, old: plain, new: site(program{lifetime: time.Hour, exitCode: 1})},
		{name: "worker-crashes-while-site-starts", symptom: exits, subject: "worker", startup: 70 * s, looksReady: true,
			old: stackVersion{"web": plain["web"], "worker": worker(program{})},
			new: stackVersion{
				"web": server(program{startup: 70 * s}), "worker": worker(program{lifetime: 12 * s, exitCode: 1}),
			}},
		{name: "crashes-beside-new-database", symptom: exits, old: plain, new: stackVersion{
			"web": neverListens(program{lifetime: s, exitCode: 1})["web"].withKeys("depends_on: [db]"),
			"db":  server(program{startup: 10 * s}),
		}},
		{name: "failed-migration", symptom: exits, subject: "migrate", old: withMigration(s, 0), new: withMigration(8*s, 1)},
		{name: "lone-migration-fails-late", symptom: exits, subject: "migrate",
			old: withLoneMigration(s, 0), new: withLoneMigration(90*s, 1)},
		{name: "lone-migration-fails-after-an-hour", symptom: exits, subject: "migrate",
			old: withLoneMigration(s, 0), new: withLoneMigration(time.Hour, 1)},
		{name: "never-listens", symptom: closedPort, old: plain, new: neverListens(program{}), failsCheck: true},
		{name: "closes-second-port", symptom: closedPort, only: isExposed,
			old: site(program{ports: []uint16{mainPort, secondPort}}),
			new: stackVersion{"web": server(program{}).declaring(mainPort, secondPort)}},
		{name: "returns-404", symptom: wrongPage, old: plain, new: site(program{page: always(page{status: 404})})},
		{name: "returns-404-after-slow-version", symptom: wrongPage,
			old: site(program{page: always(page{status: 200, delay: 6 * s})}),
			new: site(program{page: always(page{status: 404})})},
		{name: "returns-500", symptom: wrongPage, old: plain, new: site(program{page: fails})},
		{name: "fails-check-too", symptom: wrongPage, old: plain, new: site(program{page: fails, health: fails}),
			failsCheck: true},
		{name: "check-reaches-old-replica", symptom: wrongPage, old: plain, only: hasCheck,
			new: site(program{page: fails, health: when(reachesOwnVersion, page{status: 500})})},
		{name: "returns-503", symptom: unavailable, old: plain, new: site(program{page: always(page{status: 503})})},
		{name: "broken-login-page", symptom: wrongPage, old: plain, new: site(program{page: brokenLogin})},
		{name: "redirect-loop", symptom: wrongPage, old: plain,
			new: site(program{page: always(page{status: 301, location: "/"})})},
		{name: "hangs", symptom: wrongPage, old: plain, new: site(program{page: always(page{delay: forever})})},
		{name: "leaks-connections", symptom: wrongPage, old: plain, looksReady: true,
			new: site(program{page: when(isPoolEmpty, page{delay: forever})})},
		{name: "backend-breaks-site", symptom: wrongPage, subject: "api", looksReady: true,
			old: stackVersion{"web": frontend, "api": server(program{})},
			new: stackVersion{"web": frontend, "api": server(program{page: fails})}},
		{name: "rejects-renamed-domain", symptom: wrongPage, looksReady: true,
			only: func(c rolloutCase) bool { return hasDomain(c) && !c.isRollback() }, // it has never worked
			old:  stackVersion{"web": checksHost}, new: stackVersion{"web": checksHost.at(newDomain)}},
	}
}
