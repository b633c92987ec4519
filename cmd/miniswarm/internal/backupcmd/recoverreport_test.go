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
