package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

const (
	stackName     = "shop"
	publishedPort = 8080
)

func inStack(service string) string { return compose.ServiceName(stackName, service) }

func (c rolloutCase) healthcheck() *container.HealthConfig {
	h := &container.HealthConfig{Test: []string{"CMD", "check"}, Interval: 5 * time.Second, Timeout: 2 * time.Second}
	if !c.noStartPeriod {
		h.StartPeriod = c.startup
	}
	return h
}

// composeFile returns the file that a user would write for a version of the stack.
func (c rolloutCase) composeFile(v stackVersion) string {
	var file strings.Builder
	file.WriteString("services:\n")
	line := func(format string, args ...any) { fmt.Fprintf(&file, "  "+format+"\n", args...) }
	for _, name := range slices.Sorted(maps.Keys(v)) {
		s, isWeb := v[name], name == "web"
		line("%s:", name)
		line("  image: %s", c.imageOf(v, name))
		if s.keys != "" {
			line("  %s", s.keys)
		}
		if h := c.healthcheck(); isWeb && c.check == fileCheck {
			line("  healthcheck: {test: [CMD, check], interval: %s, timeout: %s, start_period: %s}",
				h.Interval, h.Timeout, h.StartPeriod)
		}
		if ports := c.publishedPorts(s); isWeb && len(ports) > 0 {
			line("  ports: [%s]", strings.Join(ports, ", "))
		}
		both := "order: " + c.order
		if c.monitor > 0 {
			both += ", monitor: " + c.monitor.String()
		}
		line("  deploy:")
		line("    replicas: %d", c.replicasOf(name))
		line("    update_config: {%s, failure_action: %s}", both, c.action)
		line("    rollback_config: {%s}", both)
		if isWeb && hasDomain(c) {
			line(`    labels: {miniswarm.domain: "%s:%d"}`, cmp.Or(s.domain, oldDomain), s.declared[0])
		}
	}
	return file.String()
}

func (c rolloutCase) publishedPorts(s stackService) (ports []string) {
	for i, port := range s.declared {
		if c.exposure == byHTTPPort && i == 0 {
			ports = append(ports, fmt.Sprintf("{published: %d, target: %d, app_protocol: http}", publishedPort, port))
		} else if c.exposure == byPort || isProbed(c) && i > 0 {
			ports = append(ports, fmt.Sprintf(`"%d:%d"`, publishedPort+i, port))
		}
	}
	return ports
}

// installImages gives all nodes the images of version v, with the programs of actsLike.
func (c rolloutCase) installImages(w *world, v, actsLike stackVersion) {
	for name, s := range v {
		p := actsLike[name].program
		if p.missing {
			continue
		}
		image := fake.Program{ManualChecks: true, Deaf: p.ignoresSIGTERM, StartError: p.startError}
		for _, port := range s.declared {
			image.Exposes += fmt.Sprintf("%d/tcp ", port)
		}
		if c.check == imageCheck && (name == "web" || s.sharesImage) {
			image.Healthcheck = c.healthcheck()
		}
		w.programs.set(c.imageOf(v, name), p)
		for _, h := range w.hosts {
			h.engine.SetImage(c.imageOf(v, name), image)
		}
	}
}
