package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// All that would end a deployment halfway is named with its line before anything is created.
func TestStackIsCheckedBeforeItIsCreated(t *testing.T) {
	c := sharedCluster(t)
	deploy := func(text string) string {
		file := writeFile(t, "compose.yml", strings.ReplaceAll(text, "IMAGE", c.witness))
		out, err := c.tryMiniswarm(t, "vm1", "stack", "deploy", "--detach", "-c", file, "checked")
		if err == nil {
			return ""
		}
		return fmt.Sprint(out, err)
	}
	out := deploy(`services:
  api-: {image: "IMAGE:1"}
  braces:
    image: IMAGE:1
    environment:
      FORMAT: "{{.Task.Slott}}"
  data:
    image: IMAGE:1
    configs: [good, empty]
    ports: ["8471:80"]
    volumes:
      - /no/such/directory:/data:ro
      - /etc:/host:ro
  port: {image: "IMAGE:1", ports: ["8471:80"]}
  typo: {image: "IMAGE:no-such-tag", networks: [meet-]}
networks:
  meet-:
configs:
  good: {content: x}
  empty: {content: "", name: checked-empty}
`)
	for _, says := range []string{
		"yml:2: services.api-: name must be valid",
		"yml:6: services.braces.environment.FORMAT: expanding env",
		`yml:12: services.data.volumes.0: bind mount "/data": the source /no/such/directory exists on no node`,
		"yml:14: services.port.ports.0: port '8471' is already in use by service 'checked_data'",
		"yml:15: services.typo.image: image " + c.witness + ":no-such-tag",
		"yml:17: networks.meet-: name must be valid",
		"yml:20: configs.empty: config data must be larger than 0",
	} {
		if !strings.Contains(out, says) || strings.Contains(out, "/host") {
			t.Errorf("stack deploy does not print %q, or names /host:\n%s", says, out)
		}
	}
	for _, kind := range []string{"service", "network", "config"} {
		if list := c.miniswarm(t, "vm1", kind, "ls"); strings.Contains(list, "checked") {
			t.Errorf("a refused deployment has created a %s:\n%s", kind, list)
		}
	}

	// The stack's own objects are no conflict, and a port may move to another service.
	const valid = `services:
  a: {image: "IMAGE:1", scale: 0, ports: [%s], configs: [good]}
  b: {image: "IMAGE:1", scale: 0, ports: [%s]}
configs: {good: {content: %s}}
`
	out = deploy(fmt.Sprintf(valid, "", "8471:80", "x")) + deploy(fmt.Sprintf(valid, "8471:80", "", "x"))
	if out != "" {
		t.Error(out)
	}
	for _, ports := range [][2]string{{"8471:80", "8472:80"}, {"8472:80", "8471:80"}} {
		if out := deploy(fmt.Sprintf(valid, ports[0], ports[1], "x")); out != "" {
			t.Errorf("two services cannot swap their ports: %s", out)
		}
	}
	// The hint leaves another stack its port, and nothing is built for a stack whose name may be a slip.
	printed, err := c.tryMiniswarm(t, "vm1", "stack", "deploy", "chekced", "-c",
		writeFile(t, "compose.yml", `services: {a: {build: ., ports: ["8471:80"]}}`))
	if out = fmt.Sprint(printed, err); strings.Contains(out, "--publish-rm") || strings.Contains(out, "Building") {
		t.Errorf("a port of another stack: %s", out)
	}
	expectParts(t, out, "Stack checked serves it, and you are deploying stack chekced", "Nothing was created")
	if out := deploy(fmt.Sprintf(valid, "", "", "other")); out != "" {
		t.Errorf("new content of a config: %s", out)
	}
	c.typed(t, "service update --detach --limit-memory 100M checked_a")
	file := writeFile(t, "compose.yml", strings.ReplaceAll(fmt.Sprintf(valid, "", "", "other"), "IMAGE", c.witness))
	expectParts(t, c.runScript(t, "vm1", c.binary+" stack deploy --detach checked -c "+file+" 2>&1"),
		"service checked_a loses changes made by other commands: resources;")
	c.miniswarm(t, "vm1", "config", "create", "foreign", writeFile(t, "foreign", "x"))
	out = deploy(fmt.Sprintf(valid, "", "", "other, name: foreign"))
	if !strings.Contains(out, "yml:4: configs.good") || !strings.Contains(out, "is not part of this stack") {
		t.Errorf("new content of another's config: %s", out)
	}
	c.miniswarm(t, "vm1", "config", "rm", "foreign")
	c.miniswarm(t, "vm1", "stack", "rm", "--wait", "checked")
}
