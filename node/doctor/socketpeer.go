package doctor

import (
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// socketServer returns the process that answers on the engine's socket, 0 if it is in another PID namespace.
// SO_PEERCRED would return the process that has opened the socket, which is systemd for docker.socket.
func socketServer(path string) (pid int, err error) {
	dialer := net.Dialer{Timeout: engineTimeout, Control: func(_, _ string, c syscall.RawConn) (err error) {
		controlErr := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PASSCRED, 1) })
		return errors.Join(controlErr, err)
	}}
	conn, err := dialer.Dial("unix", path)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(engineTimeout)); err != nil {
		return 0, err
	}
	if _, err := io.WriteString(conn, "GET /_ping HTTP/1.0\r\n\r\n"); err != nil {
		return 0, err
	}
	control := make([]byte, unix.CmsgSpace(unix.SizeofUcred))
	_, n, _, _, err := conn.(*net.UnixConn).ReadMsgUnix(make([]byte, 1024), control)
	if err != nil {
		return 0, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	if err != nil || len(messages) == 0 {
		return 0, err
	}
	sender, err := unix.ParseUnixCredentials(&messages[0])
	if err != nil {
		return 0, err
	}
	return int(sender.Pid), nil
}
