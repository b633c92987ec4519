package caller

import (
	"net"
	"os"
	"path/filepath"
	"testing"
)

func TestLoginComesFromTheConnection(t *testing.T) {
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("unix", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	want := login(os.DirFS("/proc"), os.Getpid(), os.Geteuid(), userName)
	if got := Of(WithLogin(WithPeer(t.Context(), conn))).Name(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
