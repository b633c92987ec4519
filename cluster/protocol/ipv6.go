package protocol

import (
	"strconv"
	"strings"
)

// IPv6 says how a running task can be reached over IPv6, which only its node knows. It is a list of words, such as
// "networks 8000/tcp". Agents report it at the end of the status message, which managers of all versions store.
type IPv6 string

// IPv6Networks is the word for a task that has its IPv6 addresses on the networks that were created with IPv6.
const IPv6Networks = "networks"

// IPv6Port returns the word for a target port on which a task responds to IPv6 clients of the routing mesh.
func IPv6Port(port uint16, protocol string) string { return strconv.Itoa(int(port)) + "/" + protocol }

// Has reports whether the list has a word.
func (v IPv6) Has(word string) bool {
	for have := range strings.SplitSeq(string(v), " ") {
		if have == word {
			return true
		}
	}
	return false
}

// With returns the list with a word.
func (v IPv6) With(word string) IPv6 {
	if v.Has(word) {
		return v
	}
	return IPv6(strings.TrimSpace(string(v) + " " + word))
}

const ipv6Separator = "; IPv6: "

// CutIPv6 splits the message of a task's status.
func CutIPv6(message string) (plain string, v IPv6) {
	plain, words, _ := strings.Cut(message, ipv6Separator)
	return plain, IPv6(words)
}

// Message returns the message of a task's status with this list in place of an earlier one.
func (v IPv6) Message(message string) string {
	if message, _ = CutIPv6(message); v != "" {
		message += ipv6Separator + string(v)
	}
	return message
}
