package e2e

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/crypto/bcrypt"
)

// The chapters about a second copy of the shop, beside the one that takes orders. The key ci deploys it.

const stagingName = "staging.internal"

// stagingFile changes compose.yml. A test has no time for twenty pauses of 5 s.
const stagingFile = `
services:
  db: {ports: !reset []}
  worker: !reset null
  backup: !reset null
  web:
    ports: !reset []
    deploy:
      replicas: 1
      restart_policy: {delay: 100ms}
      labels: {miniswarm.domain: "staging.internal:8000", miniswarm.domain.password: logins}
secrets:
  logins: {file: logins.txt}
`

// needsCoupons begins a release of the site that reads a table for which nobody has written a migration.
const needsCoupons = `import asyncio, concurrent.futures, socket, database
async def coupons():
    async with database.pool() as db:
        return await db.fetchval("select to_regclass('coupons')")
if not concurrent.futures.ThreadPoolExecutor().submit(asyncio.run, coupons()).result():
    raise SystemExit("no coupons in " + socket.gethostname())
`

const createCoupons = `import asyncio, database
async def create():
    async with database.pool() as db:
        print(await db.execute("create table coupons (code text)"))
asyncio.run(create())
`

// The release crashes again and again. Its first words can still be read when their container is long gone.
func (s *shop) stagingCrashes(t *testing.T) {
	hash, err := bcrypt.GenerateFromPassword([]byte("open-sesame"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	s.write(t, "logins.txt", "anna:"+string(hash)+"\n")
	s.write(t, "staging.yml", stagingFile)
	s.edit(t, "app/web.py", func(text string) string { return needsCoupons + text })
	s.giveKey(t, "ci", "--deploy", "staging", "--domain", stagingName)
	out, err := s.withKey(t, "ci", "miniswarm stack deploy -c compose.yml -c staging.yml staging")
	if err == nil || !strings.Contains(out, "no coupons in") {
		t.Fatalf("the deployment does not fail with the crash: %v\n%s", err, out)
	}
	crashes := func(flags ...string) []string {
		out := s.mustWithKey(t, "ci", "miniswarm service logs --raw staging_web "+strings.Join(flags, " "))
		return strings.Split(out, "no coupons in ")[1:]
	}
	first, failed := crashes("--since", "1d")[0], map[string]bool{}
	eventually(t, "twenty more crashes", releaseLimit, func() error {
		for _, task := range s.allTasks(t, "staging_web") {
			if task.Status.State == swarm.TaskStateFailed {
				failed[task.ID] = true
			}
		}
		if len(failed) <= 20 {
			return fmt.Errorf("%d so far", len(failed))
		}
		return nil
	})
	if recent := crashes(); len(recent) == 0 || recent[0] == first {
		t.Errorf("the first crash's container is still there, or no other: %q", recent)
	}
	if all := crashes("--since", "1d"); len(all) <= 20 || all[0] != first {
		t.Errorf("the logs of the day do not begin with %q, or lack crashes: %q", first, all)
	}
}

// One command in the crashing release repairs it. Then only those with the password see the copy.
func (s *shop) stagingIsRepaired(t *testing.T) {
	expectParts(t, s.mustWithKey(t, "ci", "miniswarm service run -i staging_web python - <"+fileWith(t, createCoupons)),
		"CREATE TABLE")
	s.waitRunning(t, "staging_web", 1)
	for _, host := range s.managers {
		eventually(t, host+" asks for the password", stepTimeout, func() error {
			_, err := newDomainClient(t, stagingName, s.addr(host, 443), s.roots, notKept).get()
			if err == nil || !strings.Contains(err.Error(), "401") {
				return errors.Join(errors.New("it does not answer 401"), err)
			}
			return nil
		})
	}
	if os.Getenv("MINISWARM_TEST_ALL") != "" {
		eventually(t, "Chromium shows the copy after the login", stepTimeout, func() error {
			page := s.openInChromium(t, stagingName, "https://anna:open-sesame@"+stagingName+"/")
			if !strings.Contains(page, shopPage(s.version)) {
				return fmt.Errorf("it shows:\n%.2000s", page)
			}
			return nil
		})
	}
}
