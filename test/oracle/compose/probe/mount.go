//go:build linux

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/rpc"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/miniswarm/miniswarm/test/oracle/compose/report"
)

const mountPath = "/mount"

type mountObserver struct {
	self report.Mount
	// files are read for each report. The first one gets the mark.
	files []string
}

// serveMount returns at SIGTERM. It crashes when the test closes the connection.
func (p *probe) serveMount(writes bool) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	node := strings.TrimSpace(string(must(os.ReadFile("/node"))))
	self := report.Mount{Service: p.service, Node: node, Mark: report.MarkPrefix + p.id}
	o := &mountObserver{self, []string{mountPath}}
	if must(os.Stat(mountPath)).IsDir() {
		o.files = []string{filepath.Join(mountPath, report.MarksFile), filepath.Join(mountPath, report.ContentFile)}
	}
	if f, err := os.OpenFile(o.files[0], os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644); err != nil {
		o.self.WriteError = errors.Unwrap(err).Error()
	} else {
		if writes {
			must(fmt.Fprintln(f, o.self.Mark))
		}
		check(f.Close())
	}
	check(rpc.RegisterName("Mount", o))
	go func() {
		rpc.ServeConn(must(net.Dial("unix", filepath.Join(sharedDir, report.ControlSocket))))
		os.Exit(1)
	}()
	<-signals
}

// Read reports what the mount has now.
func (o *mountObserver) Read(_ struct{}, m *report.Mount) error {
	*m = o.self
	for _, path := range o.files {
		text, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for line := range strings.FieldsSeq(string(text)) {
			if strings.HasPrefix(line, report.MarkPrefix) {
				m.Marks = append(m.Marks, line)
			} else {
				m.Content = append(m.Content, line)
			}
		}
	}
	return nil
}
