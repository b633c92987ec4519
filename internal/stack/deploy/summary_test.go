package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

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
