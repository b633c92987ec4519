package deploy

import (
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
)

func TestChecksOwnName(t *testing.T) {
	for command, want := range map[string]bool{
		"curl -f http://db:8000/health":     true,
		"curl -f http://db:${PORT}":         true,
		`node -e "fetch('http://shop_db')"`: true,
		"wget -q db/health":                 true,
		"mongosh db:27017/test":             true,
		"pg_isready -h db":                  true,
		"pg_isready --host=db":              true,
		"nc -z db 80":                       true,
		"pg_isready -U db -d db":            false,
		"psql db://db:123@localhost/db":     false,
		"curl http://db.example.com/db":     false,
		"curl http://db2:80 http://own:80":  false,
		"db ping":                           false,
	} {
		spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "shop_db"}}
		spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Aliases: []string{"db", "own"}}}
		spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
			Hostname: "own", Healthcheck: &container.HealthConfig{Test: []string{"CMD-SHELL", command}},
		}
		if checksOwnName(&spec) != want {
			t.Errorf("%s: want %t", command, want)
		}
	}
}
