package dockercli

import (
	"strings"

	"github.com/spf13/cobra"
)

// examples for the help of Docker's commands, which has none. Docker keeps them on its web site.
var examples = map[string][]string{
	"config create": {"config create web-conf ./nginx.conf"},
	"config inspect": {
		"config inspect --pretty web-conf",
	},
	"config ls":          {"config ls"},
	"config rm":          {"config rm web-conf"},
	"network connect":    {"network connect backend my-container"},
	"network create":     {"network create backend"},
	"network disconnect": {"network disconnect backend my-container"},
	"network inspect":    {"network inspect backend"},
	"network ls":         {"network ls --filter driver=overlay"},
	"network prune":      {"network prune"},
	"network rm":         {"network rm backend"},
	"node demote":        {"node demote vm2"},
	"node inspect":       {"node inspect --pretty self"},
	"node ls": {
		"node ls",
		"node ls --format '{{.Hostname}} {{.Status}}'",
	},
	"node promote": {"node promote vm2"},
	"node ps":      {"node ps vm2"},
	"node rm":      {"node rm vm3"},
	"node update": {
		"node update --availability drain vm2",
		"node update --label-add zone=a vm2",
		"node update --allow devices,gpus vm2",
	},
	"secret create":  {"secret create db-password ./password.txt"},
	"secret inspect": {"secret inspect --pretty db-password"},
	"secret ls":      {"secret ls"},
	"secret rm":      {"secret rm db-password"},
	"service cp": {
		"service cp web.1:/etc/nginx ./nginx",
		"service cp ./index.html web.2:/srv/",
	},
	"service create": {
		"service create --name web --replicas 4 -p 80:80 nginx",
		"service create --mode global --name agent registry.local/agent:2",
		"service create --name door --device /dev/ttyUSB0 registry.local/door",
	},
	"service exec": {
		"service exec -it web.3 sh",
		"service exec -e DEBUG=1 -u nobody -w /srv web ./check --all",
	},
	"service run": {
		"service run -it shop_web python manage.py createsuperuser",
		"service run -i shop_web ./import - <rows.csv",
		"service run --detach -e BATCH=500 shop_web ./reindex",
	},
	"service forward": {
		"service forward db 5432",
		"service forward web.2 8080:80 :9090",
	},
	"service inspect": {
		"service inspect --pretty web",
		"service inspect --format '{{json .Endpoint}}' web",
	},
	"service logs": {"service logs -f --tail 20 web"},
	"service ls": {
		"service ls",
		"service ls --filter mode=global --format '{{.Name}} {{.Replicas}}'",
	},
	"service ps": {
		"service ps web",
		"service ps --no-trunc --filter desired-state=running web",
	},
	"service rm":       {"service rm web"},
	"service rollback": {"service rollback web"},
	"service scale": {
		"service scale web=12",
		"service scale web=3 worker=9",
	},
	"service update": {
		"service update --image nginx:1.29 --update-order start-first web",
		"service update --limit-cpu 0.5 web",
	},
	"stack config": {"stack config -c compose.yml"},
	"stack deploy": {
		"stack deploy -c compose.yml shop",
		"stack deploy -c compose.yml --detach shop",
	},
	"stack history":  {"stack history shop"},
	"stack rollback": {"stack rollback shop", "stack rollback --dry-run shop 3"},
	"stack ls":       {"stack ls"},
	"stack ps":       {"stack ps shop"},
	"stack rm":       {"stack rm shop"},
	"stack services": {"stack services shop"},
	"task inspect": {
		"task inspect 4f0k6wn3trid",
		"task inspect --format '{{.Status.State}}' 4f0k6wn3trid",
	},
	"task ls": {
		"task ls --filter desired-state=running",
		"task ls --filter node=vm2 --format '{{.Name}} {{.CurrentState}}'",
	},
}

// addExamples adds the examples to the subcommands of a noun.
func addExamples(noun *cobra.Command) {
	for _, sub := range noun.Commands() {
		sub.DisableFlagsInUseLine = true
		if lines := examples[noun.Name()+" "+sub.Name()]; len(lines) > 0 && sub.Example == "" {
			sub.Example = "  miniswarm " + strings.Join(lines, "\n  miniswarm ")
		}
	}
}
