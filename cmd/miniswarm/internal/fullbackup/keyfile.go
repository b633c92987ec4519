package fullbackup

import (
	"fmt"
	"io"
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

// ReadKeyToOpen is for a backup that exists. It cannot drop a byte order mark, which may be part of that backup's key.
func ReadKeyToOpen(path string, warnings io.Writer) (backup.Secret, error) {
	secret, err := ReadKeyFile(path)
	if strings.HasPrefix(secret.Text(), "\ufeff") {
		fmt.Fprintf(warnings, "Warning: %s begins with a byte order mark, which counts as part of the key. "+
			"If the key is refused, save the file as UTF-8 without BOM.\n", path)
	}
	return secret, err
}
