package compose

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func loadBuilds(t *testing.T, text string) *Stack {
	t.Helper()
	s, err := Load(Options{
		Files: []File{{"compose.yml", []byte(text)}}, Dir: "/p",
		Environment: map[string]string{"TOKEN": "t", "ON": "true"},
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

const everyBuildKey = `
services:
  base: {build: .}
  Base_: {build: {dockerfile_inline: "FROM a", platforms: [linux/arm64]}}
  git: {build: {context: "https://example.com/a.git#main", dockerfile: D}}
  web:
    build:
      context: app
      dockerfile: docker/D
      args: [A=1, EMPTY=, TOKEN, UNSET]
      additional_contexts: {b: "service:Base_", c: ../c}
      cache_from: [f]
      cache_to: [t]
      entitlements: [network.host]
      extra_hosts: ["db=10.0.0.1"]
      isolation: default
      labels: {l: 1}
      network: host
      no_cache: ${ON}
      no_cache_filter: [s]
      platforms: [linux/amd64]
      privileged: true
      provenance: true
      sbom: true
      pull: true
      secrets: [token, {source: file, target: "a,b"}]
      shm_size: 1k
      ssh: [default]
      tags: [other]
      target: prod
      ulimits: {nofile: {soft: 1, hard: 2}, nproc: 3}
      x-note: a
secrets:
  token: {environment: TOKEN}
  file: {file: /etc/hosts}
`

func TestBuildsBecomeFlags(t *testing.T) {
	s := loadBuilds(t, everyBuildKey)
	printed, err := s.YAML()
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]Build{
		"base":  {Context: "/p"},
		"Base_": {Context: "/p", Flags: []string{"--file=-"}, Stdin: "FROM a", Platforms: []string{"linux/arm64"}},
		"git":   {Context: "https://example.com/a.git#main", Flags: []string{"--file=D"}},
		"web": {
			Context: "/p/app", Platforms: []string{"linux/amd64"}, Needs: []string{"Base_"},
			Env: []string{"MINISWARM_BUILD_SECRET_0=t"},
			Flags: strings.Fields(`--file=/p/app/docker/D --build-arg=A=1 --build-arg=EMPTY= --build-arg=TOKEN=t
				--target=prod --network=host --isolation=default --tag=other --cache-from=f --cache-to=t
				--no-cache-filter=s --allow=network.host --add-host=db:10.0.0.1 --allow=security.insecure
				--no-cache=true --pull=true --shm-size=1024 --label=l=1 --ulimit=nofile=1:2 --ulimit=nproc=3:3
				--ssh=default --build-context=b=docker-image://shop-base --build-context=c=/c
				--secret=id=token,env=MINISWARM_BUILD_SECRET_0 --secret="id=a,b",src=/etc/hosts`),
		},
	} {
		for _, s := range []*Stack{s, loadBuilds(t, string(printed))} { // "stack config" keeps the builds
			got, err := s.Build("Shop", key)
			if diff := cmp.Diff(got, want); err != nil || diff != "" {
				t.Errorf("%s: %v\n%s", key, err, diff)
			}
		}
	}
	if got := s.ImageOf("Shop", "web"); got != "shop_web" {
		t.Errorf("the image is %s", got)
	}
}

// A file whose image is in a registry has always been deployed, whatever its key build has.
func TestAMistakeInABuildMattersOnlyToTheBuild(t *testing.T) {
	for build, want := range map[string]string{
		"{contxt: .}":                            "compose.yml:1: services.a.build.contxt: unknown key",
		"{shm_size: '${UNSET:-}x'}":              "services.a.build.shm_size: invalid value",
		"{no_cache: '${UNSET:-}'}":               "services.a.build.no_cache: invalid value",
		"{secrets: [s]}":                         `secret "s" must be declared`,
		"{dockerfile: a, dockerfile_inline: b}":  "conflicts with the key dockerfile",
		"{additional_contexts: ['b=service:b']}": "b is not an active service",
	} {
		_, err := loadBuilds(t, "services: {a: {image: a, build: "+build+"}}").Build("s", "a")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", build, err, want)
		}
	}
}

func TestFindFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	if _, err := FindFiles(Options{Dir: "."}); err == nil {
		t.Error("an empty directory has files")
	}
	for _, step := range [][3]string{
		{"docker-compose.yml", "", "docker-compose.yml"},
		{"compose.yaml", "", "compose.yaml"},
		{"docker-compose.override.yml", "", "compose.yaml docker-compose.override.yml"},
		{".env", "COMPOSE_FILE=a.yml:b.yml", "a.yml b.yml"},
	} {
		if err := os.WriteFile(step[0], []byte(step[1]), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := FindFiles(Options{Dir: "."}); strings.Join(got, " ") != step[2] {
			t.Errorf("with %s: got %v, %v", step[0], got, err)
		}
	}
}
