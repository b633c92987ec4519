package backupcmd

import (
	"errors"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/manager/backup"
)

func TestDamagedNewBackupGetsOneAdvice(t *testing.T) {
	got := unverifiedBackup(&backup.DamageError{Offset: 7, Err: errors.New("wrong checksum")}).Error()
	if !strings.HasSuffix(got, "wrong checksum; run the command again") {
		t.Error(got)
	}
}

func TestCountObjectsShowsEveryKind(t *testing.T) {
	counts := map[string]int{"config": 6, "secret": 0, "network": 4, "task": 3, "service": 2, "node": 1}
	if got, want := countObjects(counts), "1 node, 2 services, 3 tasks, 4 networks, 6 configs"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, kind := range cluster.Kinds() {
		got, want := countObjects(map[string]int{kind.String(): 1}), "1 "+kind.String()
		if !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRecordsOfVolumesAreNotCountedAsVolumes(t *testing.T) {
	if got := countObjects(map[string]int{"service": 1, "volume": 2}); got != "1 service, 2 volume records" {
		t.Errorf("the content is %q", got)
	}
}
