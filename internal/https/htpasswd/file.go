// Package htpasswd verifies basic auth credentials. It parses the files that "htpasswd -B" writes, and limits the CPU
// time spent on bcrypt.
package htpasswd

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/internal/base/textfile"
)

// minCost is bcrypt's least. maxCost takes about a second for one check, and each step doubles that.
const minCost, maxCost = 4, 14

var bcryptHash = regexp.MustCompile(`^\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}$`)

// File has the hash of each user's password.
type File map[string]string

// Parse reads lines of USER:HASH. An error continues a sentence whose subject is the file. It quotes nothing, because a
// secret that was named by mistake must stay secret.
func Parse(data []byte) (File, error) {
	text := string(textfile.Decode(data))
	file := File{}
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		user, rest, _ := strings.Cut(line, ":")
		hash, _, _ := strings.Cut(rest, ":") // a comment may follow
		switch {
		case user == "" || hash == "":
			return nil, fmt.Errorf("has no USER:HASH in line %d", i+1)
		case !bcryptHash.MatchString(hash):
			return nil, fmt.Errorf("has %s in line %d, where a bcrypt hash is needed", kindOf(hash), i+1)
		case costOf(hash) < minCost || costOf(hash) > maxCost:
			return nil, fmt.Errorf("has bcrypt cost %s in line %d, but only %d to %d are fast enough to check logins",
				hash[4:6], i+1, minCost, maxCost)
		case file[user] != "":
			return nil, fmt.Errorf("has a duplicate user in line %d", i+1)
		}
		file[user] = hash
	}
	if len(file) == 0 {
		return nil, errors.New("has no login")
	}
	return file, nil
}

func costOf(hash string) int {
	cost, _ := strconv.Atoi(hash[4:6]) // bcryptHash has two digits there
	return cost
}

func kindOf(hash string) string {
	switch {
	case strings.HasPrefix(hash, "$apr1$"), strings.HasPrefix(hash, "$1$"):
		return "an MD5 hash"
	case strings.HasPrefix(hash, "{SHA}"), strings.HasPrefix(hash, "$5$"), strings.HasPrefix(hash, "$6$"):
		return "a SHA hash"
	case strings.HasPrefix(hash, "$2"), strings.HasPrefix(hash, "$$2"):
		return "a damaged hash"
	}
	return "a plaintext password or an unknown hash"
}
