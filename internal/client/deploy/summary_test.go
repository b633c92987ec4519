package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
)

func TestNextStepAfterAFailureCanBeTaken(t *testing.T) {
	for earlier, want := range map[string]string{
		"succeeded": "run 'miniswarm stack rollback shop'.",
		"unchecked": "run 'miniswarm stack rollback shop'.",
		"failed":    "run this command again.",
	} {
		env := newServedEnv(t, func(w http.ResponseWriter, _ *http.Request) { // as a release and as the history
			fmt.Fprintf(w, `{"ID":"r","Number":3,"Releases":[{"Number":1,"State":%q},
				{"Number":2,"State":"failed","Changes":["web"]}]}`, earlier)
		})
		d, broken := emptyDeployment(env), errors.New("broken")
		got := fmt.Sprint(new(release).record(t.Context(), d, func(context.Context) error { return broken }))
		if !strings.HasSuffix(got, want) || strings.Count(got, broken.Error()) != 1 {
			t.Errorf("after a release that is %s:\n%s", earlier, got)
		}
	}
}

func TestARestrictedSiteIsNotDescribedAsOpen(t *testing.T) {
	got := fmt.Sprint(api.DomainResponse{URL: "https://shop.test", Status: http.StatusOK, Restricted: true})
	if want := "https://shop.test, behind its access restriction, returns 200 OK"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLastLineMarksADomainWhoseCheckIsOff(t *testing.T) {
	for limit, want := range map[string]string{"off": "https://shop.test (unchecked)\n", "5m": "https://shop.test\n"} {
		env := newServedEnv(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `[{"Spec":{"Labels":{"miniswarm.domain":"shop.test","miniswarm.update.ready-timeout":%q}}}]`, limit)
		})
		if (&release{env: env, stack: "shop"}).printSuccess(t.Context()); !strings.HasSuffix(env.out.String(), want) {
			t.Errorf("with %s: %s", limit, &env.out)
		}
	}
}

func TestLastLineSeparatesWhatDoesNotRespond(t *testing.T) {
	env := newServedEnv(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `[{"ID":"a","Spec":{"Name":"a","Labels":{"miniswarm.domain":"a.test,tls.test"}},
			"Endpoint":{"Ports":[{"PublishedPort":1},{"PublishedPort":2}]}},
			{"Spec":{"Name":"b"},"ServiceStatus":{},"Endpoint":{"Ports":[{"PublishedPort":3}]}}]`)
	})
	r := release{env: env, stack: "shop", closedPorts: map[string][]swarm.PortConfig{"a": {{PublishedPort: 2}}}}
	r.outcome.Failing = []api.DomainResponse{{URL: "https://tls.test", Status: http.StatusBadRequest, ExpectsTLS: true}}
	const want = "s: https://a.test, port 1 - not responding: port 2, port 3 - " +
		"https://tls.test returns 400 Bad Request (its port expects TLS"
	if r.printSuccess(t.Context()); !strings.Contains(env.out.String(), want) {
		t.Error(&env.out)
	}
}

func TestUndoHintNamesAnotherGoodRelease(t *testing.T) {
	const good = `{"Number":1,"State":"succeeded"},`
	for history, want := range map[string]string{
		`{"Number":1}`: "no other",
		good + `{"Number":2,"State":"failed"},{"Number":3}`:                              "rollback shop 1'",
		good + `{"Number":2,"State":"succeeded"},{"Number":3},{"Number":4,"Restores":2}`: "",
	} {
		env := newServedEnv(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"Releases":[%s]}`, history) })
		got := (&release{env: env, stack: "shop", id: "r"}).undoHint(t.Context())
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %s", history, got)
		}
	}
}
