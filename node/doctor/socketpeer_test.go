package doctor

import (
	"net"
	"os/exec"
	"path/filepath"
	"testing"
)

// This process opens the socket, as systemd does, and another one responds.
func TestSocketServerIsTheProcessThatResponds(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	found := make(chan int, 1)
	go func() { pid, _ := socketServer(path); found <- pid }()
	conn, err := l.AcceptUnix()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	file, err := conn.File()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	engine := exec.Command("echo", "OK")
	engine.Stdout = file
	if err := engine.Run(); err != nil {
		t.Fatal(err)
	}
	if got := <-found; got != engine.Process.Pid {
		t.Errorf("got process %d, want %d", got, engine.Process.Pid)
	}
}
