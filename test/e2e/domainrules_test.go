package e2e

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"
)

func (c *domainLab) rules(t *testing.T) {
	logins := func(password string) string {
		hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
		if err != nil {
			t.Fatal(err)
		}
		return fileWith(t, "ann:"+string(hash)+"\r\n")
	}
	expectStatusOf := func(host, url, want string) {
		t.Helper()
		client := *c.client(t, host, notKept).client
		client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		eventually(t, host+" answers "+url+" with "+want, stepTimeout, func() error {
			resp, err := client.Get(url)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			body, _ := io.ReadAll(resp.Body)
			got := fmt.Sprint(resp.StatusCode, " ", resp.Header.Get("Location"), string(body))
			if !strings.HasPrefix(got, want) {
				return fmt.Errorf("got %q", got)
			}
			return nil
		})
	}
	before := byShortID(c.waitRunning(t, "shop", 3))
	c.miniswarm(t, "vm1", "secret", "create", "logins", logins("first"))
	c.miniswarm(t, "vm1", "service", "update", "-d", "--domain-password", "logins", "--domain-log",
		"--domain-redirect", "www.shop.test", "shop")
	expectStatusOf("vm2", "https://shop.test/", "401")
	expectStatusOf("vm2", "https://ann:first@shop.test/", "200")
	c.miniswarm(t, "vm1", "secret", "update", "logins", logins("second"))
	expectStatusOf("vm3", "https://ann:second@shop.test/", "200")
	expectStatusOf("vm3", "https://ann:first@shop.test/", "401")
	expectStatusOf("vm1", "https://www.shop.test/a?b", "308 https://shop.test/a?b")

	inOrder := regexp.MustCompile(`(?s)- "GET shop.test/" 401 \S+ - vm2\n` +
		`.*ann "GET shop.test/" 200 \S+ shop\.\d\.\w+ vm3\n` +
		`.*"GET www.shop.test/a\?b" 308 \S+ - vm1`)
	eventually(t, "the log has the requests of all nodes", stepTimeout, func() error {
		out, err := c.tryMiniswarm(t, "vm1", "domain", "logs", "shop")
		if err == nil && !inOrder.MatchString(out) {
			err = fmt.Errorf("it has %s", out)
		}
		return err
	})

	c.miniswarm(t, "vm1", "service", "update", "-d", "--domain-password", "", "--domain-log=false",
		"--domain-redirect", "", "shop")
	c.miniswarm(t, "vm1", "secret", "rm", "logins")
	c.waitServed(t, 3, "vm1", "vm2", "vm3")
	for id := range byShortID(c.waitRunning(t, "shop", 3)) {
		if _, had := before[id]; !had {
			t.Errorf("a change of the rules has started replica %s", id)
		}
	}
}
