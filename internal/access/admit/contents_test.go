package admit

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

const passwordField = "Labels[" + cluster.LabelDomainPassword + "]"

func TestWhichSecretsAndConfigsAServiceMayUse(t *testing.T) {
	mountsConfig := func(id string) edit {
		return inContainer(func(c *swarm.ContainerSpec) { c.Configs = []*swarm.ConfigReference{{ConfigID: id}} })
	}
	own, staff := secret("shop_token"), secret("staff")
	writes{
		"its secret":             {objects{own}, web(mountsSecret(own.ID)), allowed},
		"a secret of no stack":   {objects{staff}, web(mountsSecret("staff")), "Secrets"},
		"an unknown id":          {nil, web(mountsSecret("unknown")), "Secrets"},
		"another stack's config": {objects{config("blog_page")}, web(mountsConfig("blog_page")), "Configs"},

		"its secret in a label":      {objects{own}, web(password("token")), allowed},
		"one that comes later":       {nil, web(password("token")), allowed},
		"another in a label":         {objects{staff}, web(password("staff")), passwordField},
		"the stack's basic auth":     {objects{staff, db(password("staff"))}, web(password("staff")), allowed},
		"the same as a file":         {objects{staff, db(password("staff"))}, web(mountsSecret("staff")), "Secrets"},
		"another stack's basic auth": {objects{staff, blog(password("staff"))}, web(password("staff")), passwordField},
	}.check(t)

	create := cluster.CreateOf
	sameID := with(config("shop_page"), func(c *cluster.Config) { c.ID = "staff" })
	transactions{
		"created with the service": {nil, changes{create(own), create(web(mountsSecret(own.ID)))}, allowed},
		"removed with an update": {
			objects{own, web()}, changes{cluster.UpdateOf(web(mountsSecret(own.ID))), cluster.RemoveOf(own)}, allowed,
		},
		"beside a new secret":   {objects{staff}, changes{create(own), create(web(mountsSecret("staff")))}, "Secrets"},
		"a config with that id": {objects{staff}, changes{create(sameID), create(web(mountsSecret("staff")))}, "Secrets"},
	}.check(t)
}

func TestWhichSecretsAKeyMayWrite(t *testing.T) {
	token, usesIt := secret("shop_token"), mountsSecret("shop_token")
	next := with(secret("shop_token"), func(s *cluster.Secret) { s.ID = "next" })
	external := with(secret("shop_token"), func(s *cluster.Secret) { s.Spec.Driver = &swarm.Driver{Name: "vault"} })
	writes{
		"a new version":                   {objects{token, web(usesIt)}, next, allowed},
		"another stack uses it":           {objects{token, blog(usesIt)}, next, "Data"},
		"a locked service uses it":        {objects{token, web(usesIt, hostPath)}, next, "Data"},
		"only its labels":                 {objects{token, blog(usesIt)}, token, allowed},
		"a driver":                        {nil, external, "Driver"},
		"a key's basic auth":              {objects{token, web(password("token"), setByKey)}, next, allowed},
		"an administrator's":              {objects{token, web(password("token"))}, next, "Name: basic auth"},
		"in place of the administrator's": {objects{secret("token"), web(password("token"))}, token, "Name: basic auth"},
		"beside the administrator's":      {objects{secret("staff"), web(password("staff"))}, token, allowed},
	}.check(t)
}

func TestASecretStaysWhileALabelNamesIt(t *testing.T) {
	token, page := secret("shop_token"), config("shop_token")
	replaced := with(secret("shop_token"), func(s *cluster.Secret) { s.ID, s.Replaced = "old", true })
	next := with(secret("shop_token"), func(s *cluster.Secret) { s.ID = "next" })
	namesIt := web(password("token"), setByKey)
	transactions{
		"a label":               {objects{token, namesIt}, removes(token), passwordField},
		"a previous spec's":     {objects{token, web(previously(namesIt))}, removes(token), passwordField},
		"that of another stack": {objects{token, blog(previously(blog(password("shop_token"))))}, removes(token), allowed},
		"a reference by id":     {objects{token, web(mountsSecret(token.ID))}, removes(token), allowed},
		"another secret":        {objects{token, secret("shop_b"), namesIt}, removes(secret("shop_b")), allowed},
		"a config of that name": {objects{token, page, namesIt}, removes(page), allowed},
		"a replaced version":    {objects{token, replaced, namesIt}, removes(replaced), allowed},
		"with its next version": {objects{token, namesIt}, append(removes(token), cluster.CreateOf(next)), allowed},
	}.check(t)
}
