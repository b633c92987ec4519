// Command crossvet type-checks the miniswarm command and all that it imports for each SYSTEM/ARCH in its arguments,
// and runs the analyzers of go vet on this module's packages.
//
// go vet itself would first generate the machine code of every library, which takes minutes for each system. It would
// also include the tests, which are for Linux.
package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/tools/go/analysis/checker"
	"golang.org/x/tools/go/analysis/suite/vet"
	"golang.org/x/tools/go/packages"
)

func main() {
	for _, platform := range os.Args[1:] {
		if err := check(platform); err != nil {
			fmt.Fprintf(os.Stderr, "the client for %s: %v\n", platform, err)
			os.Exit(1)
		}
	}
}

func check(platform string) error {
	system, arch, _ := strings.Cut(platform, "/")
	command, err := packages.Load(&packages.Config{
		Mode: packages.LoadAllSyntax | packages.NeedModule, Env: append(os.Environ(), "GOOS="+system, "GOARCH="+arch),
	}, "github.com/miniswarm/miniswarm/cmd/miniswarm")
	if err != nil {
		return err
	}
	if packages.PrintErrors(command) > 0 {
		return errors.New("it does not compile")
	}
	var ours []*packages.Package
	for p := range packages.Postorder(command) {
		if p.Module != nil && p.Module.Main {
			ours = append(ours, p)
		}
	}
	graph, err := checker.Analyze(vet.Suite, ours, nil)
	if err != nil {
		return err
	}
	var findings []error
	for _, action := range graph.Roots {
		findings = append(findings, action.Err)
		for _, d := range action.Diagnostics {
			findings = append(findings, fmt.Errorf("%s: %s", action.Package.Fset.Position(d.Pos), d.Message))
		}
	}
	return errors.Join(findings...)
}
