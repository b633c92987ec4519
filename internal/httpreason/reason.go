// Package httpreason reads the reason from an HTTP response in which another node refuses a request.
package httpreason

import (
	"cmp"
	"encoding/json"
	"strings"
)

// Of returns the message of a JSON body, or a body in plain text. If the body has neither, it returns the status.
func Of(status string, body []byte) string {
	var refusal struct{ Message string }
	if json.Unmarshal(body, &refusal) != nil {
		refusal.Message = string(body)
	}
	return cmp.Or(strings.TrimSpace(refusal.Message), status)
}
