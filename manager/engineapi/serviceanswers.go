package engineapi

import (
	"encoding/json"
	"net/http"
	"regexp"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

var (
	serviceWrite   = regexp.MustCompile(`^/services/(create|[^/]+/update)$`)
	unknownNetwork = regexp.MustCompile(`^network (\S+) not found$`)
)

// completeServiceAnswers adds what the leader does not know to its answers about new and changed services: that a
// network belongs to the engine of the client's node, and that the request had fields of a newer API version.
func (s *Server) completeServiceAnswers(next http.Handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if r.Method != http.MethodPost || !serviceWrite.MatchString(r.URL.Path) {
			next.ServeHTTP(w, r)
			return nil
		}
		body, err := httpapi.ReadBody(r)
		if err != nil {
			return err
		}
		answer := newBufferedAnswer()
		next.ServeHTTP(answer, withBody(r, body))
		if m := unknownNetwork.FindStringSubmatch(answer.message()); m != nil && s.engineHasNetwork(r.Context(), m[1]) {
			return s.explainUnknownNetwork(r.Context(), &specs.UnknownNetworkError{Name: m[1]})
		}
		var fields jsonObject
		more := newerFieldWarnings(body)
		if len(more) == 0 || answer.status >= http.StatusMultipleChoices ||
			json.Unmarshal(answer.body.Bytes(), &fields) != nil {
			answer.sendTo(w)
			return nil
		}
		var warnings []string
		_ = fields.read("Warnings", &warnings)
		fields.set("Warnings", append(warnings, more...))
		httpapi.WriteJSON(w, answer.status, fields)
		return nil
	}
}
