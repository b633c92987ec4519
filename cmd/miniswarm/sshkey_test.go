package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
)

const (
	keyBlob   = "AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl"
	publicKey = "ssh-ed25519 " + keyBlob
)

var rfc4716 = "---- BEGIN SSH2 PUBLIC KEY ----\nSubject: ci\nComment: \"a long \\\ncomment: of two lines\"\n" +
	keyBlob[:64] + "\n" + keyBlob[64:] + "\n---- END SSH2 PUBLIC KEY ----\n"

func asUTF16(text string) string {
	out := "\xff\xfe"
	for _, c := range []byte(text) {
		out += string([]byte{c, 0})
	}
	return out
}

var keyForms = map[string]string{
	"plain":             publicKey + " ci@laptop\n",
	"no end of line":    publicKey,
	"BOM and CRLF":      "\ufeff" + publicKey + " ci\r\n\r\n",
	"PowerShell":        asUTF16(publicKey + " ci\r\n"),
	"quotes":            publicKey + ` "Ann's key",command="sh"` + "\n",
	"after a comment":   "# for staging\n  " + publicKey + "\n",
	"RFC 4716":          rfc4716,
	"RFC 4716 and CRLF": strings.ReplaceAll(rfc4716, "\n", "\r\n"),
}

func TestEveryKeyFormGivesTheSameLine(t *testing.T) {
	const want = `restrict,command="'/opt/a \"b\"/miniswarm' access serve ci" ` + publicKey + " mine"
	for name, text := range keyForms {
		k, err := parsePublicKey([]byte(text))
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got := authorizedKeysLine(k, `'/opt/a "b"/miniswarm' access serve ci`, "mine"); got != want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, want)
		}
	}
}

func TestKeyRefusalsNameTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"-----BEGIN OPENSSH " + "PRIVATE KEY-----\nb3Bl\n":     "private key",
		"---- BEGIN SSH2 ENCRYPTED " + "PRIVATE KEY ----\nb\n": "private key",
		"PuTTY-User-Key-File-3: ssh-ed25519\n":                 "private key",
		publicKey + "\n" + rfc4716:                             "2 keys",
		`from="10.0.0.1" ` + publicKey:                         "before the key",
		publicKey[:40]:                                         "not an SSH public key",
		strings.Replace(rfc4716, "AAAA", "", 1):                "not an SSH public key",
		"":                                                     "not an SSH public key",
	} {
		if _, err := parsePublicKey([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func FuzzParsePublicKey(f *testing.F) {
	for _, text := range keyForms {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		k, err := parsePublicKey(data)
		if err != nil {
			return
		}
		line := authorizedKeysLine(k, "serve", "mine")
		_, _, options, rest, err := ssh.ParseAuthorizedKey([]byte(line))
		if err != nil || len(rest) > 0 || !slices.Equal(options, []string{"restrict", `command="serve"`}) {
			t.Errorf("%q has the options %q: %v", line, options, err)
		}
	})
}

func TestAKeyWithAnotherLineIsRefused(t *testing.T) {
	key, err := parsePublicKey([]byte(publicKey))
	if err != nil {
		t.Fatal(err)
	}
	const arguments = " access serve ci SHA256:a+b"
	line := func(command string) string { return authorizedKeysLine(key, "/usr/bin/miniswarm"+command, "comment") }
	for text, refused := range map[string]bool{
		"":                               false,
		"# " + publicKey:                 false,
		line(arguments):                  false,
		`from="::1",` + line(arguments):  false,
		line(arguments + " --socket /s"): false,

		"damaged\n" + publicKey + " me":     true,
		"restrict " + publicKey:             true,
		line(arguments) + "\n" + publicKey:  true,
		line(" access serve ci"):            true,
		line(" access serve qa SHA256:a+b"): true,
		line(arguments + "; sh"):            true,
	} {
		for _, name := range []string{"authorized_keys", "authorized_keys2"} {
			home := t.TempDir()
			t.Setenv("HOME", home)
			t.Setenv("SUDO_USER", "")
			if err := os.Mkdir(filepath.Join(home, ".ssh"), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(home, ".ssh", name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := checkOnlyLine(authorizedKeysFiles(), key, arguments); (err != nil) != refused {
				t.Errorf("%s with %q: %v", name, text, err)
			}
		}
	}
}
