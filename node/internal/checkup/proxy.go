package checkup

import (
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/https/proxyhost"
)

// Proxy checks this node's reverse proxy. A node without domains has none.
func Proxy(st proxyhost.Status) []problems.Finding {
	const (
		check   = "proxy"
		readLog = "Read the daemon's log on this node: 'journalctl -u miniswarm' or /var/log/miniswarm.log."
	)
	var f problems.Finding
	switch {
	case !st.Wanted:
		return nil
	case st.PortTaken:
		f = problems.Fail(check,
			"Stop the program that is using the port, or move it to another one. The proxy then starts automatically.",
			"this node serves no domains: %v", st.Err)
	case st.PID == 0:
		f = problems.Fail(check, readLog+" The daemon keeps trying.", "this node serves no domains: %v", st.Err)
	case st.Err != nil:
		f = problems.Warn(check, readLog, "the reverse proxy is running (pid %d), but: %v", st.PID, st.Err)
	case st.Restarts > 0:
		f = problems.Note(check, "running (pid %d); it has crashed %s since the daemon started (see the daemon's log)",
			st.PID, humanize.Count(int(st.Restarts), "time"))
	default:
		f = problems.Pass(check, "serving domains on ports 80 and 443 (pid %d)", st.PID)
	}
	return []problems.Finding{f}
}
