package checkup

import (
	"context"
	"os"

	"github.com/miniswarm/miniswarm/internal/base/systemd"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

// Boot warns if systemd runs this daemon or its engine now, but will not start them at the next boot.
func Boot(ctx context.Context, engineHost string) (out []problems.Finding) {
	const check = "boot"
	if own := systemd.Show(ctx, "miniswarm.service"); own.Disabled && own.PID == os.Getpid() {
		out = append(out, problems.Warn(check, "Run 'systemctl enable miniswarm' on that node.",
			"the daemon will not start at boot: its systemd unit is disabled"))
	}
	// Docker's units are those of the engine at the usual socket. Either of them starts it.
	usual := engineHost == "unix:///var/run/docker.sock" || engineHost == "unix:///run/docker.sock"
	if usual && systemd.Show(ctx, "docker.service").Disabled {
		if socket := systemd.Show(ctx, "docker.socket"); socket.Disabled || !socket.Active {
			out = append(out, problems.Warn(check, "Run 'systemctl enable docker' on that node.",
				"the Docker Engine will not start at boot: its systemd unit is disabled"))
		}
	}
	return out
}
