package backupcmd

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/manager/backup"
)

func TestRecoveryStepsMentionAuthorizedKeysOnlyIfNeeded(t *testing.T) {
	for report, want := range map[string]bool{
		`{"Grants": ["ci"], "All": {}}`: true, `{"All": {}}`: false, `{"Grants": ["ci"], "Trial": true}`: false,
	} {
		var r backup.Report
		err := json.Unmarshal([]byte(report), &r)
		if steps := strings.Join(recoverySteps(&r), "\n"); err != nil || strings.Contains(steps, "authorized_keys") != want {
			t.Errorf("%s: %v\n%s", report, err, steps)
		}
	}
}

func TestARecoveryFailsIfDataStaysBehind(t *testing.T) {
	for report, fails := range map[string]bool{
		`{"Missing": ["db"]}`: true, `{"Unsaved": ["/srv"]}`: true, `{"Namesakes": [{"Name": "db"}]}`: true,
		`{"Inconsistent": ["db"]}`: true, `{"LeftOut": ["cache"]}`: false,
	} {
		var r backup.Restored
		if err := json.Unmarshal([]byte(report), &r); err != nil || (incomplete(&r) != nil) != fails {
			t.Errorf("%s: %v, %v", report, err, incomplete(&r))
		}
	}
}
