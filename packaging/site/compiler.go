package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// This file compiles the "engine" of the static site: the web UI's Go backend, with the simulator, as a WebAssembly
// module that runs in the browser. It is unrelated to Docker Engine.

const engine = "./internal/ui/internal/engine"

// compilerFlags disable inlining, which makes the module an eighth smaller. The runtime keeps inlining, because its
// speed affects all other code.
var compilerFlags = []string{"-trimpath", "-gcflags=all=-l", "-gcflags=runtime=", "-gcflags=internal/...="}

// compile runs a go command on the engine, for WebAssembly.
func compile(command string, flags ...string) error {
	cmd := exec.Command("go", slices.Concat([]string{"-C", root, command}, compilerFlags, flags, []string{engine})...)
	cmd.Env = append(os.Environ(), "GOOS=js", "GOARCH=wasm", "CGO_ENABLED=0")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go %s for WebAssembly: %w", command, err)
	}
	return nil
}

// module returns the engine, compressed.
func module() ([]byte, error) {
	temp, err := os.MkdirTemp("", "miniswarm-site-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(temp)
	path := filepath.Join(temp, "engine.wasm")
	if err := compile("build", "-buildvcs=false", "-ldflags=-s -w", "-o", path); err != nil {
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

// loader returns wasm_exec.js, the script that starts WebAssembly modules built by this version of Go.
func loader() ([]byte, error) {
	goroot, err := exec.Command("go", "-C", root, "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	return os.ReadFile(filepath.Join(strings.TrimSpace(string(goroot)), "lib/wasm/wasm_exec.js"))
}
