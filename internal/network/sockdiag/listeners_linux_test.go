package sockdiag

import (
	"errors"
	"net"
	"os"
	"slices"
	"testing"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

func TestBothSourcesFindAListenerAndItsBacklog(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(address, func(t *testing.T) {
			listener, err := net.Listen("tcp", address)
			if err != nil {
				t.Skip(err)
			}
			defer listener.Close()
			client, err := net.Dial("tcp", listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			sources := map[string]func(string) ([]Socket, error){"procfs": listenersInProc}
			if conn, err := Open("/proc/self"); err == nil {
				defer conn.Close()
				sources["netlink"] = func(string) ([]Socket, error) { return conn.List(Listen) }
			} else if !errors.Is(err, os.ErrPermission) {
				t.Fatal(err)
			}
			for name, list := range sources {
				wait.For(t, name+" has only the listener at its address, with one client", func() bool {
					sockets, err := list("/proc/self")
					if err != nil {
						t.Fatal(err)
					}
					sockets = slices.DeleteFunc(sockets, func(s Socket) bool { return s.Local.String() != listener.Addr().String() })
					return len(sockets) == 1 && sockets[0].Backlog == 1
				})
			}
		})
	}
}
