package pipenet

import (
	"context"
	"io"
	"time"
)

// Talk connects, and sends the parts with a pause after each but the last. It returns what the server has sent until
// it closed the connection. It fails if the connection is still open one pause after the last part.
func (l *Listener) Talk(ctx context.Context, pause time.Duration, parts ...string) (string, error) {
	conn, err := l.Dial(ctx, "", "")
	if err != nil {
		return "", err
	}
	_ = conn.SetDeadline(time.Now().Add(time.Duration(len(parts)) * pause))
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		for i, part := range parts {
			if i > 0 {
				time.Sleep(pause)
			}
			_, _ = io.WriteString(conn, part) // the response shows what has arrived
		}
	}()
	response, err := io.ReadAll(conn)
	_ = conn.Close()
	<-sent
	return string(response), err
}
