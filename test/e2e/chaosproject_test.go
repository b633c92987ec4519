package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/template"
)

const (
	chaosStack     = "chaos"
	chaosSiteURL   = "https://chaos.test/"
	chaosPrimesURL = "http://prime:8080/primes?start=1&end=100"
)

// chaosLedger is a service with one replica, which keeps its records in one kind of mount.
type chaosLedger struct {
	Name, Mount string
	Port        int
}

var chaosLedgers = []chaosLedger{
	{Name: "named", Port: 9001, Mount: "named:/data"},
	{Name: "project", Port: 9002, Mount: "./data:/data"},
	// miniswarm creates the first directory, and the user has created the second.
	{Name: "created", Port: 9003, Mount: "/srv/created:/data"},
	{Name: "existing", Port: 9004, Mount: "/srv/existing:/data"},
	{Name: "anonymous", Port: 9005, Mount: "/data"},
	{Name: "declared", Port: 9006}, // its image has a VOLUME
	{Name: "file", Port: 9007, Mount: "./ledger.db:/data/ledger.db"},
}

func ledgerNames() (names []string) {
	for _, l := range chaosLedgers {
		names = append(names, l.Name)
	}
	return names
}

// chaosServices returns the services that keep running.
func chaosServices() []string { return append([]string{"prime", "site"}, ledgerNames()...) }

// chaosProject is one version of the Compose project.
type chaosProject struct {
	Registry, Monitor    string
	Prime, Site, Ledgers int    // versions; the migration has the site's
	Mistake              string // an argument of the event "broken"
	// OnServer is set if the project is on a node. Its files then stay bind mounts, which would tie the site to that node.
	OnServer bool

	Tag         int               // of the ledgers' images: 1 or 2
	DropsVolume bool              // the ledger "declared" has an image without a VOLUME
	Suffixes    map[string]string // of the renamed ledgers' services, such as "-7"; replaced, but never modified
	Unpublished string            // a ledger without its port
	Note        int               // a label that makes a release without restarting anything
}

// service returns the full name that one of the chaosServices has now.
func (c *chaos) service(name string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return chaosStack + "_" + name + c.project.Suffixes[name]
}

// originalName is the inverse of [chaos.service].
func originalName(service string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(service, chaosStack+"_"), "-")
	return name
}

func ledgerNamed(name string) chaosLedger { return chaosLedgers[slices.Index(ledgerNames(), name)] }

// hostPath returns "" unless a ledger's data is bind-mounted.
func (p chaosProject) hostPath(ledger string) string {
	switch source, _, hasSource := strings.Cut(ledgerNamed(ledger).Mount, ":"); {
	case hasSource && filepath.IsAbs(source):
		return source
	case p.OnServer && strings.HasPrefix(source, "./"):
		return filepath.Join("/srv", chaosStack, source)
	}
	return ""
}

// belongsToReplica reports whether another replica or service would get other data than the ledger has.
func (p chaosProject) belongsToReplica(ledger string) bool {
	isUploadedFile := ledger == "file" && !p.OnServer
	return ledger == "anonymous" || ledger == "declared" || isUploadedFile
}

func (chaosProject) AllLedgers() []chaosLedger { return chaosLedgers }

// The delimiters leave Docker's own templates alone.
var chaosFiles = template.Must(template.New("compose.yaml").Delims("<<", ">>").Parse(`
services:
  prime:
    image: <<.Registry>>/prime:<<if eq .Mistake "image">>mistyped<<else>>1<<end>>
    labels: {version: "<<.Prime>>"}
    ports: ["8080:8000"]
    deploy: {replicas: 4, labels: {note: "<<.Note>>"}}
  private:
    image: <<.Registry>>/witness:1
    labels: {version: "<<.Prime>>"}
    ports: ["8070:8000"]
    deploy: {update_config: {monitor: 1ms}, labels: {miniswarm.domain: "private.test:8000"}}
  migrate:
    build: site-<<.Site>>
    command: migrate <<if eq .Mistake "migration">>1<<else>>0<<end>>
    restart: "no"
    environment: {IDENTITY: "migrate <<.Site>> {{.Node.Hostname}} {{.Task.ID}}"}
    volumes: ["<<.Monitor>>:/monitor:ro"]
  site:
    build: site-<<.Site>>
    command: <<if eq .Mistake "crash">>exit 3<<else>>site<<end>>
    environment:
      IDENTITY: "{{.Task.Slot}} {{.Node.Hostname}} {{.Task.ID}}"
      <<if eq .Mistake "errors">>BROKEN: "500"<<end>>
    volumes:
      - <<.Monitor>>:/monitor:ro
      <<if not .OnServer>>- ./site-<<.Site>>/version:/site.conf:ro<<end>>
    depends_on:
      migrate: {condition: service_completed_successfully}
    healthcheck:
      test: [CMD, /witness, get, "http://127.0.0.1:8000/healthz"]
      interval: 5s
      start_period: 1m
    deploy:
      replicas: 2
      update_config: {order: start-first}
      labels: {miniswarm.domain: "chaos.test:8000"}
<<- range .AllLedgers>>
  <<.Name>><<index $.Suffixes .Name>>:
    image: <<$.Registry>>/<<if or .Mount $.DropsVolume>>witness<<else>>declared<<end>>:<<$.Tag>>
    command: <<if eq $.Mistake "ledgers">>exit 3<<else>>ledger /data/ledger.db<<end>>
    restart: unless-stopped
    labels: {version: "<<$.Ledgers>>"}
    environment: {IDENTITY: "<<.Name>> <<$.Ledgers>> {{.Node.Hostname}} {{.Task.ID}}"}
    <<if ne .Name $.Unpublished>>ports: ["<<.Port>>:8000"]<<end>>
    volumes:
      - <<$.Monitor>>:/monitor:ro
      <<with .Mount>>- <<.>><<end>>
      <<if eq .Name "project">>- ./app.conf:/app.conf:ro<<end>>
<<- end>>
volumes:
  named:
<<define "site/Dockerfile">>FROM <<.Registry>>/witness:1
COPY version /version
LABEL version=<<.Site>>
<<end>>
<<- define "site/version">><<.Site>><<end>>
<<- define "app.conf">>version <<.Ledgers>><<end>>
<<- define "data/README">>This directory has a ledger.<<end>>
<<- define "ledger.db">>records:<<end>>`))

func (p chaosProject) write(dir string) error {
	for _, file := range chaosFiles.Templates() {
		var text strings.Builder
		// Each version has its own build context, so that two deployments can overlap in one directory.
		path := filepath.Join(dir, strings.Replace(file.Name(), "site/", "site-"+strconv.Itoa(p.Site)+"/", 1))
		if err := errors.Join(file.Execute(&text, p), os.MkdirAll(filepath.Dir(path), 0o755)); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(text.String()), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// with returns the project in which one part, or "all", has a new version.
func (p chaosProject) with(part string, version int) chaosProject {
	for name, field := range map[string]*int{"prime": &p.Prime, "site": &p.Site, "ledgers": &p.Ledgers} {
		if part == name || part == "all" {
			*field = version
		}
	}
	return p
}

// facts returns what is true once the project is deployed.
func (p chaosProject) facts() chaosFacts {
	facts := chaosFacts{
		"prime version": strconv.Itoa(p.Prime), "prime replicas": "4",
		"site version": strconv.Itoa(p.Site), "site replicas": "2",
	}
	for _, l := range chaosLedgers {
		facts[l.Name+" version"] = strconv.Itoa(p.Ledgers)
	}
	return facts
}
