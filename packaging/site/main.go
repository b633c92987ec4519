// Command site writes the page of "miniswarm ui" as static files, with its Go code as WebAssembly, and the manual
// beside it. "make site" runs it, in the folder packaging.
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/miniswarm/miniswarm/packaging/internal/notices"
)

// root is the folder of miniswarm's module.
const root = ".."

func main() {
	out := flag.String("out", "../out/site", "directory for the site")
	vet := flag.Bool("vet", false, "write nothing, and run go vet on the code that only the site has")
	manual := flag.Bool("manual", true, "write the manual too")
	source := flag.String("source", "https://github.com/miniswarm/miniswarm/blob/main",
		"where the manual's links to source files lead")
	flag.Parse()
	err := run(*out, *vet)
	if err == nil && *manual && !*vet {
		if !hasMkDocs() { // the lessons need only Go
			fmt.Fprintln(os.Stderr, "site: the manual is left out; it needs the packages mkdocs and mkdocs-material")
			return
		}
		err = writeManual(filepath.Join(*out, "manual"), *source)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "site:", err)
		os.Exit(1)
	}
}

func run(out string, vet bool) error {
	if vet {
		return compile("vet")
	}
	files, err := pageFiles()
	if err != nil {
		return err
	}
	var errs [4]error
	files["engine.wasm.gz"], errs[0] = module()
	files["wasm_exec.js"], errs[1] = loader()
	files["LICENSE.txt"], errs[2] = os.ReadFile(filepath.Join(root, "LICENSE"))
	files["THIRD-PARTY-NOTICES.txt"], errs[3] = notices.Of(root, engine, "js", "wasm")
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	size := 0
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(out, name), content, 0o644); err != nil {
			return err
		}
		size += len(content)
	}
	fmt.Printf("%d files, %.2f MB; the module has %.2f MB\n", len(files), float64(size)/1e6,
		float64(len(files["engine.wasm.gz"]))/1e6)
	return nil
}

// pageFiles returns the files of internal/ui/page by name, with those of internal/ui/site added or in their place.
func pageFiles() (map[string][]byte, error) {
	files := map[string][]byte{}
	for _, dir := range []string{"internal/ui/page", "internal/ui/site"} {
		entries, err := os.ReadDir(filepath.Join(root, dir))
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if files[e.Name()], err = os.ReadFile(filepath.Join(root, dir, e.Name())); err != nil {
				return nil, err
			}
		}
	}
	// The policy in head.html only holds for what follows it.
	for name, after := range map[string]string{"head.html": "</title>\n", "body.html": "<body>\n"} {
		first, rest, ok := bytes.Cut(files["index.html"], []byte(after))
		if !ok {
			return nil, fmt.Errorf("internal/ui/page/index.html lacks %q, after which internal/ui/site/%s belongs", after, name)
		}
		files["index.html"] = fmt.Appendf(nil, "%s%s%s%s", first, after, files[name], rest)
		delete(files, name)
	}
	return files, nil
}
