//go:build linux

// Command probe reports what a process in a container can observe. The test controls it through a Unix socket in a
// directory that all containers mount, so that control does not depend on the networks under test.
//
//	probe serve SERVICE   runs until it is told to exit; it is healthy after the duration in READY_AFTER
//	probe once SERVICE    works for a moment and exits with 0
//	probe check SERVICE   is the health check
//	probe read SERVICE    reports what is in the file or directory /mount
//	probe write SERVICE   adds a mark there first
package main

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/test/oracle/compose/report"
)

const sharedDir = "/oracle"

type probe struct {
	service, id string
	// atStart has the properties that were observed when the process started.
	atStart map[string]string
	healthy atomic.Bool
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: probe serve|once|check|read|write SERVICE")
	}
	p := &probe{service: os.Args[2], id: rand.Text()[:8]}
	switch os.Args[1] {
	case "serve":
		p.serve()
	case "once":
		p.record("started")
		time.Sleep(time.Second) // a service that does not wait would start meanwhile
		p.record("completed")
	case "read", "write":
		p.serveMount(os.Args[1] == "write")
	case "check":
		if get("127.0.0.1", "/health").Service == "" {
			log.Fatal("not healthy")
		}
	default:
		log.Fatalf("unknown mode %q", os.Args[1])
	}
}

// serve returns at the first signal. Its goroutines end with the process.
func (p *probe) serve() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGHUP, syscall.SIGUSR1)
	p.record("started")
	p.atStart = markFileSystems()
	if dependency := os.Getenv("DEPENDENCY"); dependency != "" {
		p.record("reached " + get(dependency, "/").Service)
	}
	p.listenForPeers(port)
	p.listenForPeers(os.Getenv("HOSTNAME") + ":3000") // like standalone Next.js
	if delay := os.Getenv("READY_AFTER"); delay != "" {
		time.Sleep(must(time.ParseDuration(delay)))
	}
	p.record("ready")
	p.healthy.Store(true)
	p.listenForTest()

	p.record(fmt.Sprint("got signal ", <-signals))
	time.Sleep(300 * time.Millisecond) // shows whether there is a grace period
	p.record("stopped")
}

func (p *probe) listenForTest() {
	mux := http.NewServeMux()
	handle(mux, "/self", func(*http.Request) any { return p.self() })
	handle(mux, "/lookup/{host}", func(r *http.Request) any { return lookup(r.PathValue("host")) })
	handle(mux, "/contact/{host}", func(r *http.Request) any { return contact(r.PathValue("host")) })
	handle(mux, "/broadcast", func(*http.Request) any { return broadcast() })
	handle(mux, "/fail-checks", func(*http.Request) any { return p.healthy.Swap(false) })
	mux.HandleFunc("/exit/{code}", func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusNoContent)
		check(http.NewResponseController(w).Flush())
		os.Exit(must(strconv.Atoi(r.PathValue("code"))))
	})
	listener := must(net.Listen("unix", filepath.Join(sharedDir, p.id+".sock")))
	go func() { log.Fatal(http.Serve(listener, mux)) }()
}

func handle(mux *http.ServeMux, pattern string, respond func(*http.Request) any) {
	mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if err := json.NewEncoder(w).Encode(respond(r)); err != nil {
			log.Print(err)
		}
	})
}

// record appends an event to the shared file. The hosts of a lab share a kernel, so the file has the true order.
func (p *probe) record(event string) {
	f := must(os.OpenFile(filepath.Join(sharedDir, report.EventsFile), os.O_WRONLY|os.O_APPEND, 0))
	must(fmt.Fprintln(f, p.service, event))
	check(f.Close())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
