package main

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const engine = "./ui/internal/engine"

// methodLookup is how text/template finds a method by its name. Because of it, the linker keeps all exported methods
// of all types, and with them TLS and HTTP/2: a quarter of the module. What miniswarm's templates refer to has no
// methods (cluster/template.Context), so the site is compiled with a copy of that file in which none is found.
const (
	methodLookup = "\tif method := ptr.MethodByName(fieldName); method.IsValid() {\n"
	noLookup     = "\tif method, _ := (reflect.Value{}), ptr; method.IsValid() {\n"
)

// withoutLookup returns text/template's exec.go without methodLookup, and false if it looks up methods in another way.
func withoutLookup(source []byte) ([]byte, bool) {
	before, after, found := bytes.Cut(source, []byte(methodLookup))
	source = slices.Concat(before, []byte(noLookup), after)
	return source, found && !bytes.Contains(source, []byte(".MethodByName("))
}

// noInlining saves an eighth of the module. The runtime is left out, because everything waits for it.
var noInlining = []string{"-gcflags=all=-l", "-gcflags=runtime=", "-gcflags=internal/...="}

// compiler runs the go command for WebAssembly.
type compiler struct {
	goroot, temp string
	flags        []string
}

func newCompiler() (*compiler, error) {
	out, err := exec.Command("go", "-C", root, "env", "GOROOT", "GOMODCACHE").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	goroot, cache, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	c := &compiler{goroot: goroot, flags: append([]string{"-trimpath"}, noInlining...)}
	if c.temp, err = os.MkdirTemp("", "miniswarm-site-"); err != nil {
		return nil, err
	}
	path := filepath.Join(goroot, "src/text/template/exec.go")
	source, _ := os.ReadFile(path) // another Go may not have it
	source, known := withoutLookup(source)
	// The go command replaces no file of a toolchain that it has downloaded.
	if !known || strings.HasPrefix(goroot, filepath.Clean(cache)+"/") {
		fmt.Fprintln(os.Stderr, "site: with this Go the module is a third larger; docs/site.md says why")
		return c, nil
	}
	changed, overlay := filepath.Join(c.temp, "exec.go"), filepath.Join(c.temp, "overlay.json")
	replacements, _ := json.Marshal(map[string]map[string]string{"Replace": {path: changed}}) // has only strings
	err = errors.Join(os.WriteFile(changed, source, 0o600), os.WriteFile(overlay, replacements, 0o600))
	if err != nil {
		c.close()
		return nil, err
	}
	c.flags = append(c.flags, "-overlay", overlay)
	return c, nil
}

func (c *compiler) close() { _ = os.RemoveAll(c.temp) }

// run runs a go command on the engine.
func (c *compiler) run(command string, flags ...string) error {
	cmd := exec.Command("go", slices.Concat([]string{"-C", root, command}, c.flags, flags, []string{engine})...)
	cmd.Env = append(os.Environ(), "GOOS=js", "GOARCH=wasm", "CGO_ENABLED=0")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go %s for WebAssembly: %w", command, err)
	}
	return nil
}

// module returns the engine, compressed.
func (c *compiler) module() ([]byte, error) {
	path := filepath.Join(c.temp, "engine.wasm")
	if err := c.run("build", "-buildvcs=false", "-ldflags=-s -w", "-o", path); err != nil {
		return nil, err
	}
	module, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var packed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&packed, gzip.BestCompression) // fails only for an invalid level
	_, err = w.Write(module)
	err = errors.Join(err, w.Close())
	return packed.Bytes(), err
}
