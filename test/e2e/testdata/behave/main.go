// Command behave is the program of TestRolloutBehaviors. The flags in $BEHAVIOR make it act like a good or a broken
// application, and each response has $VERSION as its body. "behave URL" requests a page, as a health check does.
package main

import (
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

var (
	ports        = flag.String("ports", "8000", "listen on these ports, separated by commas")
	bind         = flag.String("bind", "", "listen on this address")
	start        = flag.Duration("start", 0, "wait before listening")
	needs        = flag.String("needs", "", "exit if this address accepts no connection at the start")
	awaits       = flag.String("awaits", "", "listen only once this address responds")
	shutdown     = flag.Duration("shutdown", time.Second, "keep running for this time after SIGTERM")
	lifetime     = flag.Duration("lifetime", 24*time.Hour, "exit after this time")
	exitCode     = flag.Int("exit", 0, "exit with this code")
	unhealthy    = flag.Bool("unhealthy", false, "fail the health check")
	status       = flag.Int("status", http.StatusOK, "respond with this status, until /status/CODE is requested")
	warmup       = flag.Duration("warmup", 0, "respond with -warmup-status for this time")
	warmupStatus = flag.Int("warmup-status", http.StatusServiceUnavailable, "see -warmup")
	delay        = flag.Duration("delay", 0, "delay every response")
	cold         = flag.Duration("cold", 0, "delay a user agent's first request after it was idle for twice as long")
	serial       = flag.Bool("serial", false, "serve one request at a time, and none after one for /deadlock")
	hangAfter    = flag.Int64("hang-after", -1, "hang after this many requests")
	host         = flag.String("host", "", "reject host names without this prefix")
	backend      = flag.String("backend", "", "pass on the status of this address")
	login        = flag.Bool("login", false, "redirect to a login page")
	cookie       = flag.Bool("cookie", false, "redirect to the same page until the client returns a cookie")
	record       = flag.Bool("record", false, "speak no HTTP, but log the first bytes of each connection")
	loop         = flag.Bool("loop", false, "always redirect to the same page")
)

func main() {
	if len(os.Args) > 1 {
		if statusOf(os.Args[1]) != http.StatusOK {
			log.Fatal("the check has failed")
		}
		return
	}
	_ = flag.CommandLine.Parse(strings.Fields(os.Getenv("BEHAVIOR"))) // it exits on an error
	if *needs != "" {
		conn, err := net.DialTimeout("tcp", *needs, 3*time.Second)
		if err != nil {
			log.Fatal("no database: ", err)
		}
		conn.Close()
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	time.AfterFunc(*start, listen)
	select {
	case <-stop:
		time.Sleep(*shutdown)
	case <-time.After(*lifetime):
		log.Print("exiting with code ", *exitCode)
		os.Exit(*exitCode)
	}
}

func listen() {
	for *awaits != "" && statusOf("http://"+*awaits) != http.StatusOK {
		time.Sleep(time.Second)
	}
	s := &site{warmAt: time.Now().Add(*warmup)}
	s.status.Store(int64(*status))
	http.Handle("/{$}", s)
	http.HandleFunc("/login", func(w http.ResponseWriter, _ *http.Request) { respond(w, *status) })
	http.HandleFunc("/cache", func(http.ResponseWriter, *http.Request) { statusOf("http://cache:8000") })
	http.HandleFunc("/healthz", func(w http.ResponseWriter, _ *http.Request) {
		if *unhealthy {
			respond(w, http.StatusInternalServerError)
		}
	})
	http.HandleFunc("/status/{code}", func(w http.ResponseWriter, r *http.Request) {
		code, err := strconv.ParseInt(r.PathValue("code"), 10, 64)
		if err != nil {
			respond(w, http.StatusBadRequest)
			return
		}
		s.status.Store(code)
	})
	var handler http.Handler = http.DefaultServeMux
	if *serial {
		handler = serialize(handler)
	}
	for port := range strings.SplitSeq(*ports, ",") {
		if *record {
			go recordAt(port)
		} else if port != "" {
			go func() { log.Fatal(http.ListenAndServe(net.JoinHostPort(*bind, port), handler)) }()
		}
	}
}

// serialize gives all requests one queue, also those of the health check.
func serialize(next http.Handler) http.Handler {
	worker := make(chan struct{}, 1)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case worker <- struct{}{}:
		case <-r.Context().Done():
			respond(w, http.StatusServiceUnavailable)
			return
		}
		if r.URL.Path != "/deadlock" {
			next.ServeHTTP(w, r)
			<-worker
		}
	})
}

func recordAt(port string) {
	listener, err := net.Listen("tcp", ":"+port)
	if err != nil {
		log.Fatal(err)
	}
	for {
		conn, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		first := make([]byte, 16)
		n, _ := conn.Read(first) // a connection without data counts too
		log.Printf("port %s got %q", port, first[:n])
		conn.Close()
	}
}

type site struct {
	warmAt           time.Time
	status, requests atomic.Int64
	lastSeen         sync.Map // by user agent, so that visitors do not warm the site for probes
}

func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if last, seen := s.lastSeen.Swap(r.UserAgent(), time.Now()); !seen || time.Since(last.(time.Time)) > 2**cold {
		time.Sleep(*cold)
	}
	time.Sleep(*delay)
	switch {
	case *hangAfter >= 0 && s.requests.Add(1) > *hangAfter:
		<-r.Context().Done()
	case time.Now().Before(s.warmAt):
		respond(w, *warmupStatus)
	case !strings.HasPrefix(r.Host, *host):
		respond(w, http.StatusBadRequest)
	case *login:
		http.Redirect(w, r, "/login", http.StatusFound)
	case *loop, *cookie && len(r.Cookies()) == 0:
		http.SetCookie(w, &http.Cookie{Name: "session", Value: "1", Secure: true})
		http.Redirect(w, r, "/", http.StatusFound)
	case *backend != "":
		respond(w, statusOf("http://"+*backend))
	default:
		respond(w, int(s.status.Load()))
	}
}

func respond(w http.ResponseWriter, status int) {
	w.WriteHeader(status)
	fmt.Fprint(w, os.Getenv("VERSION"))
}

func statusOf(url string) int {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 30 * time.Second}
	resp, err := client.Get(url)
	if err != nil {
		return http.StatusInternalServerError
	}
	resp.Body.Close()
	return resp.StatusCode
}
