// Command witness is what the tests run in containers: a server that says which client called and which replica
// responded, over HTTP, TCP and UDP, and the clients that call it.
//
//	witness                  serve HTTP on 8000, lines over TCP on 8001, datagrams on 8002
//	witness get URL          print the body of a response with status 200
//	witness udp HOST:PORT    print the response to one datagram
//	witness pipe HOST:PORT   connect the input and the output to a TCP connection
//	witness lookup NAME      print the addresses of a name
//	witness names ADDR       print the names of an address
//	witness load URL         ask without pause, each time over a new connection, and show on 8000 how that goes
//	witness relay URL        pass each request on 8000 on over a new connection; status 502 means a refusal
//	witness say WORD...      print the words and end
//	witness file PATH...     describe files and print what is in them
//	witness journal FILE     append a numbered record for each request on 8000, and respond with its number
//	witness ledger FILE      append the record of each POST on 8000, and list all for a GET
//	witness migrate CODE     announce itself as a ledger does, and end with that code a second later
//	witness site             serve on 8000, and tell the test when it is ready, serves and stops
//	witness echo             return the body of each request on 8000, and each datagram on 8002
//	witness send TIME TO...  send random bytes to such servers, and print whether they came back in that time
//	witness cat              repeat the input until it ends
//	witness exit CODE        end with that code
//	witness terminal         print the terminal's size whenever it changes, until a line of input is "end"
//	witness work TIME [CODE] do nothing for that long, and end with that exit code
//	witness count DIR        serve, and write a growing number to three files there
//	witness spin             keep one CPU busy
//	witness leak MIB         take that much memory, bit by bit, and keep it
//	witness hold HOST:PORT   listen there, and hang up on whoever calls, until killed
//	witness tls HOST:PORT    serve only HTTPS there, until killed
//
// VERSION in its environment is repeated in each response, DRAIN is how long it serves on after SIGTERM, and ALSO is a
// second address for HTTP. ONLY4 is one without IPv6. After a request for /sick/, its health check fails. One
// for /slow/ takes a second, or as long as its query says. With BROKEN, it is healthy but answers / with the status
// 500; see brokenStatus for other ways. HANGS is a path to which it never responds. LATE is how long it waits
// before it listens or leaks. The response to /large/ has 200 KB. BIND is the only host to listen on; it may name
// variables, or be a subnet that has one of its addresses. SAVE is a file that it writes when it stops.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/term"
)

// response is what every protocol replies.
type response struct {
	Replica string // host name of the server's container
	Client  string // address of the asker as the server sees it
	Version string
	Line    string `json:",omitempty"` // what was asked over TCP
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "witness:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	switch {
	case len(args) == 0:
		return serve()
	case args[0] == "get" && len(args) == 2:
		return get(args[1])
	case args[0] == "udp" && len(args) == 2:
		return askUDP(args[1])
	case args[0] == "pipe" && len(args) == 2:
		return pipe(args[1])
	case args[0] == "lookup" && len(args) == 2:
		return printLines(net.LookupHost(args[1]))
	case args[0] == "names" && len(args) == 2:
		return printLines(net.LookupAddr(args[1]))
	case args[0] == "load" && len(args) == 2:
		return load(args[1])
	case args[0] == "relay" && len(args) == 2:
		return relay(args[1])
	case args[0] == "say":
		fmt.Println(strings.Join(args[1:], " "))
		return nil
	case args[0] == "flood" && len(args) == 3:
		return flood(args[1], args[2])
	case args[0] == "spin":
		spin()
	case args[0] == "leak" && len(args) == 2:
		return leak(args[1])
	case args[0] == "file":
		return show(args[1:])
	case args[0] == "echo":
		return serveEcho()
	case args[0] == "send" && len(args) > 2:
		return sendAll(args[1], args[2:])
	case args[0] == "cat":
		_, err := io.Copy(os.Stdout, os.Stdin)
		return err
	case args[0] == "exit" && len(args) == 2:
		code, err := strconv.Atoi(args[1])
		if err != nil {
			return err
		}
		os.Exit(code)
	case args[0] == "count" && len(args) == 2:
		return countAndServe(args[1])
	case args[0] == "journal" && len(args) == 2:
		return keepJournal(args[1])
	case args[0] == "ledger" && len(args) == 2:
		return keepLedger(args[1])
	case args[0] == "migrate" && len(args) == 2:
		return migrate(args[1])
	case args[0] == "site":
		return serveSite()
	case args[0] == "terminal":
		return watchTerminal()
	case args[0] == "work" && (len(args) == 2 || len(args) == 3):
		return work(args[1:])
	case args[0] == "tls" && len(args) == 2:
		ln, err := net.Listen("tcp", args[1])
		if err != nil {
			return err
		}
		(&httptest.Server{Listener: ln, Config: &http.Server{}}).StartTLS()
		select {}
	case args[0] == "hold" && len(args) == 2:
		ln, err := net.Listen("tcp", args[1])
		if err != nil {
			return err
		}
		fmt.Println("holding", ln.Addr())
		for {
			conn, err := ln.Accept()
			if err != nil {
				return err
			}
			conn.Close()
		}
	}
	return fmt.Errorf("unknown command %q", args)
}

func work(args []string) error {
	d, err := time.ParseDuration(args[0])
	if err != nil {
		return err
	}
	code := 0
	if len(args) == 2 {
		if code, err = strconv.Atoi(args[1]); err != nil {
			return err
		}
	}
	fmt.Println("working")
	time.Sleep(d)
	os.Exit(code)
	return nil
}

// brokenStatus returns the status of the nth request, for a value of BROKEN.
func brokenStatus(broken, userAgent string, n int64) int {
	switch {
	case broken == "404":
		return http.StatusNotFound
	case broken == "visitors" && userAgent == "miniswarm-readiness", broken == "mostly" && n%5 == 1:
		return http.StatusOK
	}
	return http.StatusInternalServerError
}

func listenHost() string {
	host := os.ExpandEnv(os.Getenv("BIND"))
	addrs, _ := net.InterfaceAddrs() // listening on a subnet fails
	for _, a := range addrs {
		if ip, subnet, _ := net.ParseCIDR(a.String()); subnet.String() == host {
			return ip.String()
		}
	}
	return host
}

func serve() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	reply := func(client net.Addr, line string) []byte {
		b, _ := json.Marshal(response{Replica: host, Client: client.String(), Version: os.Getenv("VERSION"), Line: line})
		return append(b, '\n')
	}

	late, _ := time.ParseDuration(os.Getenv("LATE"))
	time.Sleep(late)
	bind := listenHost()
	lines, err := net.Listen("tcp", bind+":8001")
	if err != nil {
		return err
	}
	go func() {
		for {
			conn, err := lines.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				for in := bufio.NewScanner(conn); in.Scan(); {
					if _, err := conn.Write(reply(conn.RemoteAddr(), in.Text())); err != nil {
						return
					}
				}
			}()
		}
	}()
	datagrams, err := net.ListenPacket("udp", bind+":8002")
	if err != nil {
		return err
	}
	go func() {
		buf := make([]byte, 2048)
		for {
			_, from, err := datagrams.ReadFrom(buf)
			if err != nil {
				return
			}
			_, _ = datagrams.WriteTo(reply(from, ""), from)
		}
	}()

	var sick atomic.Bool
	var requests atomic.Int64
	broken := os.Getenv("BROKEN")
	server := &http.Server{Addr: bind + ":8000", Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			echoAfterUpgrade(w, r)
			return
		}
		if r.URL.Path == "/sick/" {
			sick.Store(true)
		} else if r.URL.Path == "/large/" {
			_, _ = io.WriteString(w, strings.Repeat(" ", 200_000))
		} else if r.URL.Path == "/slow/" {
			wait, _ := time.ParseDuration(r.URL.RawQuery)
			time.Sleep(max(wait, time.Second))
		} else if r.URL.Path == os.Getenv("HANGS") {
			<-r.Context().Done()
		} else if r.URL.Path == "/healthz" && sick.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		} else if r.URL.Path == "/" && broken != "" {
			w.WriteHeader(brokenStatus(broken, r.UserAgent(), requests.Add(1)))
		}
		client, _ := net.ResolveTCPAddr("tcp", r.RemoteAddr)
		fmt.Println(r.Method, r.URL, "from", r.RemoteAddr)
		_, _ = w.Write(reply(client, ""))
	})}
	ended := make(chan error, 3)
	for network, addr := range map[string]string{"tcp": os.Getenv("ALSO"), "tcp4": os.Getenv("ONLY4")} {
		if addr == "" {
			continue
		}
		also, err := net.Listen(network, os.ExpandEnv(addr))
		if err != nil {
			return err
		}
		go func() { ended <- server.Serve(also) }()
	}
	go func() { ended <- server.ListenAndServe() }()
	fmt.Println("serving")
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	drain, _ := time.ParseDuration(os.Getenv("DRAIN"))
	time.Sleep(drain)
	if file := os.Getenv("SAVE"); file != "" {
		if err := os.WriteFile(file, []byte("saved-by-"+host), 0o600); err != nil {
			return err
		}
	}
	fmt.Println("stopping")
	return server.Shutdown(context.Background())
}

func get(url string) error {
	client := http.Client{Timeout: 5 * time.Second}
	resp, err := client.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, resp.Status)
	}
	_, err = io.Copy(os.Stdout, resp.Body)
	return err
}

// file is what show tells of a file.
type file struct {
	Path, Mode string
	UID, GID   uint32
	Tmpfs      bool
	ReadOnly   bool
	Data       string
}

func show(paths []string) error {
	enc := json.NewEncoder(os.Stdout)
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		f := file{Path: path, Data: string(data)}
		var st syscall.Stat_t
		var fs syscall.Statfs_t
		if err := errors.Join(syscall.Stat(path, &st), syscall.Statfs(path, &fs)); err != nil {
			return err
		}
		const tmpfs, ramfs, readOnly = 0x01021994, 0x858458f6, 1 // statfs(2)
		f.Mode, f.UID, f.GID = fmt.Sprintf("%04o", st.Mode&0o7777), st.Uid, st.Gid
		f.Tmpfs, f.ReadOnly = fs.Type == tmpfs || uint32(fs.Type) == ramfs, fs.Flags&readOnly != 0
		if err := enc.Encode(f); err != nil {
			return err
		}
	}
	return nil
}

func askUDP(addr string) error {
	conn, err := net.Dial("udp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	buf := make([]byte, 2048)
	for range 5 {
		if _, err := conn.Write([]byte("who")); err != nil {
			return err
		}
		_ = conn.SetReadDeadline(time.Now().Add(time.Second))
		if n, err := conn.Read(buf); err == nil {
			_, err = os.Stdout.Write(buf[:n])
			return err
		}
	}
	return fmt.Errorf("%s does not answer", addr)
}

// watchTerminal says how large its terminal is.
func watchTerminal() error {
	changed := make(chan os.Signal, 1)
	signal.Notify(changed, syscall.SIGWINCH)
	go func() {
		for {
			if w, h, err := term.GetSize(int(os.Stdin.Fd())); err == nil {
				fmt.Printf("size %dx%d\n", w, h)
			}
			<-changed
		}
	}()
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		if in.Text() == "end" {
			return nil
		}
	}
	return errors.New("the input ended")
}

func printLines(lines []string, err error) error {
	for _, l := range lines {
		fmt.Println(l)
	}
	return err
}

// tally is how asking without pause goes.
type tally struct {
	Asked, Failed int
	First         string         // the first failure
	Replicas      map[string]int // responses by replica
}

func load(url string) error {
	var mu sync.Mutex
	t := tally{Replicas: map[string]int{}}
	go func() {
		client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
		for ; ; time.Sleep(20 * time.Millisecond) {
			a, err := once(&client, url)
			mu.Lock()
			t.Asked++
			t.Replicas[a.Replica]++
			if err != nil {
				fmt.Println(time.Now().Format(time.StampMilli), err)
				if t.Failed++; t.First == "" {
					t.First = err.Error()
				}
			}
			mu.Unlock()
		}
	}()
	return http.ListenAndServe(":8000", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		_ = json.NewEncoder(w).Encode(t)
	}))
}

func once(client *http.Client, url string) (a response, err error) {
	resp, err := client.Get(url)
	if err != nil {
		return a, err
	}
	defer resp.Body.Close()
	return a, json.NewDecoder(resp.Body).Decode(&a)
}
