package main

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

var (
	// keyBlock matches a key in the form of RFC 4716, which PuTTY exports. Its group is the key, after the headers.
	keyBlock = regexp.MustCompile(`(?s)---- BEGIN SSH2 PUBLIC KEY ----\s*\n(.*?)---- END SSH2 PUBLIC KEY ----`)
	// keyHeader matches a header of such a block, which a backslash continues.
	keyHeader = regexp.MustCompile(`(?m)^[^:\n]+:(.*\\\n)*.*$`)

	errNoKey = errors.New("this is not an SSH public key; specify the .pub file that ssh-keygen created")
)

// parsePublicKey returns the only key in the content of a file.
func parsePublicKey(data []byte) (ssh.PublicKey, error) {
	text, err := inputfile.Text(data)
	if err != nil {
		return nil, err
	}
	if strings.Contains(text, "PRIVATE KEY--") || strings.Contains(text, "PRIVATE KEY --") ||
		strings.HasPrefix(text, "PuTTY-User-Key-File") {
		return nil, errors.New(
			"this is a private key, which must not be shared; specify the public key (the .pub file)")
	}
	text = keyBlock.ReplaceAllStringFunc(strings.ReplaceAll(text, "\r\n", "\n"), keyBlockAsLine)
	var keys []ssh.PublicKey
	for line := range strings.Lines(text) {
		if strings.TrimSpace(line) == "" || inputfile.IsComment(line) {
			continue
		}
		key, _, options, _, err := ssh.ParseAuthorizedKey([]byte(line))
		if _, signed := key.(*ssh.Certificate); err != nil || signed {
			return nil, errNoKey
		}
		if len(options) > 0 { // to drop from="..." would open more than the line did
			return nil, fmt.Errorf("unexpected %.60q before the key; pass only the key, "+
				"and add your own options to the printed line", strings.Join(options, ","))
		}
		keys = append(keys, key)
	}
	switch len(keys) {
	case 0:
		return nil, errNoKey
	case 1:
		return keys[0], nil
	}
	return nil, fmt.Errorf("found %d keys; repeat the command with one at a time", len(keys))
}

// keyBlockAsLine turns a block into OpenSSH's form. It leaves a damaged one as it is.
func keyBlockAsLine(text string) string {
	body := keyHeader.ReplaceAllString(keyBlock.FindStringSubmatch(text)[1], "")
	blob, _ := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
	key, err := ssh.ParsePublicKey(blob)
	if err != nil {
		return text
	}
	return string(ssh.MarshalAuthorizedKey(key))
}

// authorizedKeysLine returns the line, without its end, with which sshd runs the shell's command for this key, and
// nothing else.
func authorizedKeysLine(key ssh.PublicKey, command, comment string) string {
	return fmt.Sprintf(`restrict,command="%s" %s %s`, strings.ReplaceAll(command, `"`, `\"`),
		strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key))), comment)
}

// authorizedKeysFiles returns the files that may get a key's line or precede it: the one that standard output is
// redirected to, and those of this user, and of the one who has run sudo.
func authorizedKeysFiles() (files []string) {
	home, _ := os.UserHomeDir() // without one, the files are not found
	homes := []string{home}
	if u, err := user.Lookup(os.Getenv("SUDO_USER")); err == nil {
		homes = append(homes, u.HomeDir)
	}
	for _, home := range homes {
		file := filepath.Join(home, ".ssh", "authorized_keys")
		files = append(files, file, file+"2")
	}
	if output, err := filepath.EvalSymlinks("/dev/stdout"); err == nil {
		files = append(files, output)
	}
	return files
}

// checkOnlyLine refuses a key that has a line in one of the files, unless its forced command has these arguments. sshd
// uses the first line that matches, so the key could have a shell, or another grant.
func checkOnlyLine(files []string, key ssh.PublicKey, arguments string) error {
	servesGrant := regexp.MustCompile(`^command=".*` + regexp.QuoteMeta(arguments) + `( --socket .*)?"$`).MatchString
	for _, file := range files {
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
			continue
		}
		data, _ := os.ReadFile(file) // under sudo -u, the caller's file is unreadable
		for i, line := range bytes.Split(data, []byte("\n")) {
			other, _, options, _, err := ssh.ParseAuthorizedKey(line)
			if err == nil && bytes.Equal(other.Marshal(), key.Marshal()) && !slices.ContainsFunc(options, servesGrant) {
				return fmt.Errorf("line %d of %s already has this key, and sshd would use it instead of the grant's line: "+
					"delete that line, or create another key with 'ssh-keygen -f NAME'", i+1, file)
			}
		}
	}
	return nil
}
