// Command vuln compares what govulncheck reports with the project's OpenVEX file, and fails on an advisory that this
// file does not judge. Like the scanners of users, it goes by the versions of modules alone.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

const vexFile = "miniswarm.openvex.json"

// document is what is read of an OpenVEX file.
type document struct{ Statements []statement }

type statement struct {
	Vulnerability struct{ Name, Description string }
	Status        string
	Justification string
	Impact        string `json:"impact_statement"`
	Action        string `json:"action_statement"`
}

// judged reports whether the statement has a result, and what OpenVEX requires with it.
func (s statement) judged() bool {
	return s.Status == "not_affected" && s.Justification != "" && s.Impact != "" ||
		s.Status == "affected" && s.Action != ""
}

func main() {
	db := flag.String("db", "https://vuln.go.dev", "URL of the database")
	required := flag.Bool("required", false, "fail also if the database cannot be asked")
	flag.Parse()
	scan := exec.Command("go", "-C", "../cmd/miniswarm", "tool", "govulncheck", "-db", *db, "-scan", "module",
		"-format", "openvex")
	scan.Stderr = os.Stderr
	report, err := scan.Output()
	if err != nil {
		fmt.Fprintln(os.Stderr, "govulncheck has failed, so no module was checked for vulnerabilities:", err)
		if *required {
			os.Exit(1)
		}
		return
	}
	if err := check(report, vexFile); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// check returns an error that names the advisories of a report which the file does not judge.
func check(report []byte, file string) error {
	var found, known document
	text, err := os.ReadFile(file)
	if err := errors.Join(err, json.Unmarshal(text, &known), json.Unmarshal(report, &found)); err != nil {
		return fmt.Errorf("read %s and the report: %w", file, err)
	}
	var open []string
	for _, f := range found.Statements {
		judges := func(k statement) bool { return k.Vulnerability.Name == f.Vulnerability.Name && k.judged() }
		if !slices.ContainsFunc(known.Statements, judges) {
			open = append(open, f.Vulnerability.Name+": "+f.Vulnerability.Description)
		}
	}
	if len(open) == 0 {
		return nil
	}
	return fmt.Errorf("%s\nUpgrade the module or Go; https://pkg.go.dev/vuln/ID names the version. If that cannot be "+
		"done, say in packaging/%s whether the advisory reaches miniswarm", strings.Join(open, "\n"), vexFile)
}
