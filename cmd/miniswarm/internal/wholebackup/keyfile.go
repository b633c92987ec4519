package wholebackup

import (
	"fmt"
	"os"
	"strings"

	"github.com/miniswarm/miniswarm/manager/backup"
)

// ReadKeyFile returns the recovery key or passphrase on the first line of a file.
func ReadKeyFile(path string) (backup.Secret, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return backup.Secret{}, fmt.Errorf("cannot read the key file: %w", err)
	}
	first, _, _ := strings.Cut(string(text), "\n")
	secret, err := backup.ParseSecret(first)
	if err != nil {
		return backup.Secret{}, fmt.Errorf("cannot use the key file %s: %w", path, err)
	}
	return secret, nil
}
