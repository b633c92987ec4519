package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/manager/backup"
)

func TestDamagedNewBackupGetsOneAdvice(t *testing.T) {
	got := unverifiedBackup(&backup.DamageError{Offset: 7, Err: errors.New("wrong checksum")}).Error()
	if !strings.HasSuffix(got, "wrong checksum; run the command again") {
		t.Error(got)
	}
}
