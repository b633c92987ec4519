package compose

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

func TestBindSaysHowAMountIsWritten(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("HOME", "/home/me")
	base := `services: {base: {image: a, volumes: ["../far:/extended", "/etc/ssl:/ssl:ro"]}}`
	if err := os.WriteFile(filepath.Join(dir, "base.yml"), []byte(base), 0o600); err != nil {
		t.Fatal(err)
	}
	env := map[string]string{"DATA": "/srv/data"}
	s, err := Load(Options{Dir: dir, Environment: env, Files: []File{{"c.yml", []byte(`
services:
  web:
    extends: {file: base.yml, service: base}
    volumes:
      - ./data/:/short/
      - .:/project
      - ${DATA}/:/absolute
      - ~/data:/home
      - {type: bind, source: ./long, target: /long}
      - {type: bind, source: /on, target: /on, bind: {create_host_path: true}}
      - {type: bind, source: ./off, target: /off, bind: {create_host_path: false}}
`)}}})
	if err != nil {
		t.Fatal(err)
	}
	specs, err := s.Specs("s")
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]Bind{
		"/extended": {true, true}, "/ssl": {false, true}, "/short": {true, true}, "/project": {true, true},
		"/absolute": {false, true}, "/home": {false, true}, "/long": {true, false}, "/on": {false, true},
		"/off": {true, false},
	}
	for _, m := range specs.Services[0].TaskTemplate.ContainerSpec.Mounts {
		if got := s.Bind("web", m); got != want[m.Target] {
			t.Errorf("%s: got %+v", m.Target, got)
		}
	}
}

func TestBindsOfWindowsGetThePathsOfNodes(t *testing.T) {
	t.Setenv("HOME", `C:\Users\ada`)
	s, err := Load(Options{Dir: `C:\shop`, Files: []File{{"c.yml", []byte(strings.ReplaceAll(`
services:
  web:
    image: a
    volumes:
      - ./conf:/slash
      - .\conf\sites:/backslash
      - D:\data\conf:/drive:ro
      - ~\conf:/home
      - /var/log:/node
      - {type: bind, source: 'e:/conf', target: /long}
`, "\n", "\r\n"))}}})
	if err != nil {
		t.Fatal(err)
	}
	s.system = "windows"
	specs, err := s.Specs("s")
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, m := range specs.Services[0].TaskTemplate.ContainerSpec.Mounts {
		got[m.Target] = fmt.Sprint(path.Clean(m.Source), " ", s.Bind("web", m).Relative)
	}
	want := map[string]string{
		"/slash": "/c/shop/conf true", "/backslash": "/c/shop/conf/sites true", "/drive": "/d/data/conf false",
		"/home": "/c/Users/ada/conf false", "/node": "/var/log false", "/long": "/e/conf false",
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
