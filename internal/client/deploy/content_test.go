package deploy

import (
	"errors"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

func TestChangedContentOfSecretsAndConfigsIsExplained(t *testing.T) {
	stack, err := compose.Load(
		compose.Options{
			Dir:         t.TempDir(),
			Environment: map[string]string{"V": "7"},
			Files: []compose.File{{Name: "shop.yml", Text: []byte(`
services: {web: {image: web, secrets: [pw, key], configs: [conf]}}
secrets:
  pw: {environment: V, labels: {a: b}}
  key:
    name: key_${V:-1}
    environment: V
configs:
  conf: {name: conf, content: "x"}
`)}},
		},
	)
	if err != nil {
		t.Fatal(err)
	}
	for what, advice := range map[string]string{
		"secret shop_pw": "    name: shop_pw_${VERSION}",
		"secret key_7":   `another value of the variable in its name, "key_${V:-1}" (shop.yml:6)`,
		"config conf":    "    name: conf_${VERSION}",
	} {
		refused := errors.New(
			"failed to update " + what + ": Error response from daemon: " +
				"rpc error: code = InvalidArgument desc = only updates to Labels are allowed",
		)
		got := explainChangedContent(refused, stack, "shop")
		if !errors.Is(got, refused) || !strings.Contains(got.Error(), "new content for "+what) ||
			!strings.Contains(got.Error(), advice) {
			t.Errorf("got %v", got)
		}
	}
	d := &facts{stack: stack, name: "shop"}
	found := d.locate(api.Problem{Kind: "secret", Name: "shop_pw", Message: "only updates to Labels are allowed"})
	if got := explainChangedContent(found, stack, "shop").Error(); !strings.Contains(got, "shop_pw_${VERSION}") ||
		!strings.HasPrefix(got, "shop.yml:4: secrets.pw: secret shop_pw exists with other content\n") {
		t.Errorf("got %v", got)
	}
	other := errors.New("something else")
	if got := explainChangedContent(other, stack, "shop"); got != other {
		t.Errorf("got %v", got)
	}
	if explainChangedContent(nil, stack, "shop") != nil {
		t.Error("a nil error became an error")
	}
}
