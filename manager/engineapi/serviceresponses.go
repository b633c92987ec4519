package engineapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"regexp"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/rewrite"
)

var serviceWrite = regexp.MustCompile(`^/services/(create|[^/]+/update)$`)

// completeServiceResponses adds what the leader does not know to its responses about new and changed services: that a
// network belongs to the engine of the client's node, and that the request had fields of a newer API version.
func (s *Server) completeServiceResponses(next http.Handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if r.Method != http.MethodPost || !serviceWrite.MatchString(r.URL.Path) {
			next.ServeHTTP(w, r)
			return nil
		}
		body, err := httpapi.ReadBody(r)
		if err != nil {
			return err
		}
		response := httpapi.NewBufferedResponse()
		next.ServeHTTP(response, rewrite.WithBody(r, body))
		name := apierror.UnknownNetwork.Value(response.Refusal(), 1)
		if name != "" && s.engine.HasNetwork(r.Context(), name) {
			return s.explainUnknownNetwork(r.Context(), &specs.UnknownNetworkError{Name: name})
		}
		var fields rewrite.Object
		more := newerFieldWarnings(body)
		if len(more) == 0 || response.Status >= http.StatusMultipleChoices ||
			json.Unmarshal(response.Body.Bytes(), &fields) != nil {
			response.SendTo(w)
			return nil
		}
		var warnings []string
		_ = fields.Read("Warnings", &warnings)
		fields.Set("Warnings", append(warnings, more...))
		return reply(w, response.Status, fields)
	}
}

// explainUnknownNetwork replaces the error about an unknown network by Docker's text for a network that only the engine
// has.
func (s *Server) explainUnknownNetwork(ctx context.Context, err error) error {
	unknown, ok := errors.AsType[*specs.UnknownNetworkError](err)
	if ok && s.engine.HasNetwork(ctx, unknown.Name) {
		return apierror.New(http.StatusForbidden, "The network %s cannot be used with services. "+
			"Only networks scoped to the swarm can be used, such as those created with the overlay driver.",
			unknown.Name)
	}
	return err
}

// newerFieldWarnings names the fields of a service's specification that came after apiversion.Max.
func newerFieldWarnings(body []byte) (warnings []string) {
	var spec rewrite.Object
	_ = json.Unmarshal(body, &spec) // the endpoint refuses invalid JSON
	resources := spec.Child("TaskTemplate").Child("Resources")
	for _, field := range []struct{ name, flag string }{
		{"SwapBytes", "--memory-swap"}, {"MemorySwappiness", "--memory-swappiness"},
	} {
		var value any
		if resources.Read(field.name, &value) == nil && value != nil {
			warnings = append(warnings,
				field.name+" is ignored: miniswarm does not support "+field.flag+" for services")
		}
	}
	return warnings
}
