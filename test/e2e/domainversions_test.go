package e2e

import (
	"fmt"
	"regexp"
	"testing"
)

// twoVersions starts a canary that changes only a variable, and reads the same names from each command.
func (c *domainLab) twoVersions(t *testing.T) {
	c.miniswarm(t, "vm1", "service", "update", "-d", "--domain-log", "shop")
	c.miniswarm(t, "vm1", "service", "update", "-d", "--env-add", "MODEL=2", "--canary", "1", "shop")
	summary := regexp.MustCompile(`shop has 2 versions; running replicas: 1 of (v\d+) \(new\), 2 of (v\d+) \(old\)` +
		`\nshop: a canary of 1 of 3 replicas`)
	var names []string
	eventually(t, "service ls names both versions", stepTimeout, func() error {
		out := c.printed(t, "service", "ls")
		if names = summary.FindStringSubmatch(out); names == nil {
			return fmt.Errorf("it prints %s", out)
		}
		return nil
	})
	newName, oldName := names[1]+` \(new\)`, names[2]+` \(old\)`
	client := c.client(t, "vm2", notKept).client
	for _, tt := range []struct {
		args         []string
		lineOfEither string
	}{
		{[]string{"service", "ps", "shop"}, `shop\.\d .* Running .* %s\n`},
		{[]string{"service", "stats", "shop"}, `\nshop +%s +\d .* 0%% +[\d.]+ms `},
		{[]string{"domain", "logs", "--tail", "10", "shop"}, `shop\.\d\.\w+ vm2 %s\n`},
	} {
		eventually(t, fmt.Sprint(tt.args, " names both versions"), stepTimeout, func() error {
			for range 6 {
				if resp, err := client.Get("https://shop.test/"); err == nil {
					resp.Body.Close()
				}
			}
			out := c.printed(t, tt.args...)
			for _, name := range []string{newName, oldName} {
				if !regexp.MustCompile(fmt.Sprintf(tt.lineOfEither, name)).MatchString(out) {
					return fmt.Errorf("no %s in %s", name, out)
				}
			}
			return nil
		})
	}

	c.miniswarm(t, "vm1", "service", "rollback", "shop")
	c.miniswarm(t, "vm1", "service", "update", "-d", "--domain-log=false", "shop")
	c.waitServed(t, 3, "vm1", "vm2", "vm3")
	eventually(t, "the tables are as before", stepTimeout, func() error {
		out := c.printed(t, "service", "ls") + c.printed(t, "service", "ps", "shop") + c.printed(t, "service", "stats")
		if regexp.MustCompile(`VERSION|versions;`).MatchString(out) {
			return fmt.Errorf("they are %s", out)
		}
		return nil
	})
}
