package notify

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// This file turns a webhook's error response into a message that does not reveal the secret URL.

// Of a receiver's reason, maxRead bytes are read and maxReason are shown.
const maxRead, maxReason = 4096, 200

// refusal is a response whose status is not from 200 to 299.
type refusal struct {
	status int
	reason string
}

func refusalOf(resp *http.Response, u *url.URL) refusal {
	r := refusal{status: resp.StatusCode}
	if !strings.Contains(resp.Header.Get("Content-Type"), "html") { // the beginning of a page says nothing
		body, _ := io.ReadAll(io.LimitReader(resp.Body, maxRead)) // the status is enough
		r.reason = redact(string(body), u)
	}
	return r
}

func (r refusal) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("it returned %d %s: %s", r.status, http.StatusText(r.status), r.reason), ": ")
}

// isFinal reports whether an error says that the receiver will refuse the same message again.
func isFinal(err error) bool {
	r, ok := errors.AsType[refusal](err)
	return ok && r.status/100 == 4 && r.status != http.StatusRequestTimeout && r.status != http.StatusTooManyRequests
}

var word = regexp.MustCompile(`[\pL\pN]+`)

// redact returns a receiver's text as one short line without the secret parts of its URL, which error pages often
// repeat. It compares words, so that it also finds a part that the receiver has escaped or cut off.
func redact(text string, u *url.URL) string {
	password, _ := u.User.Password()
	login := u.User.Username() + ":" + password
	parts := []string{u.Path, u.EscapedPath(), login, base64.StdEncoding.EncodeToString([]byte(login))}
	for pair := range strings.SplitSeq(u.RawQuery, "&") {
		value := pair[strings.Index(pair, "=")+1:]
		plain, _ := url.QueryUnescape(value)
		parts = append(parts, value, plain)
	}
	secrets := word.FindAllString(strings.Join(parts, " "), -1)
	text = word.ReplaceAllStringFunc(cut(text, maxRead), func(w string) string {
		if slices.ContainsFunc(secrets, func(s string) bool {
			return w == s || len(s) >= 4 && strings.Contains(w, s) || len(w) >= 8 && strings.Contains(s, w)
		}) {
			return "***"
		}
		return w
	})
	words := strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	return cut(strings.Join(words, " "), maxReason)
}
