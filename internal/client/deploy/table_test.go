package deploy

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/api"
)

func TestLaterDeploymentsShowOnlyChangedRows(t *testing.T) {
	rows := []api.ServiceRow{
		{Service: "db", Nodes: "vm1", CheckedBy: "health check", Data: []string{"/a", "/b\tc"}, Notes: []string{"a note"}},
		{Service: "web", Nodes: "vm2", CheckedBy: "HTTP status", Notes: []string{"a note"}},
	}
	var log noteLog
	expect := func(want string) {
		t.Helper()
		log = noteLog{known: log.current}
		if got := formatRows(rows, &log) + strings.Join(rowNotes(rows, &log), "\n"); got != want {
			t.Errorf("got:%s\nwant:%s", got, want)
		}
	}
	expect(`
SERVICE  NODES  CHECKED BY    DATA
db       vm1    health check  /a
                              /b c
web      vm2    HTTP status   -
db, web: a note`)
	expect("")
	log = noteLog{known: log.current} // a deployment with --detach
	log.keepResults()
	expect("")
	rows[0].CheckedBy = "exit code"
	expect(`
SERVICE  NODES  CHECKED BY  DATA
db       vm1    exit code   as before
`)
	rows[1].Data = []string{"/new"}
	expect(`
SERVICE  NODES  CHECKED BY   DATA
web      vm2    HTTP status  /new
`)
}
