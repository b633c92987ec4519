package healthcheck

import (
	"testing"

	"github.com/docker/docker/api/types/container"
)

func TestCheckOutputOmitsCurlsProgressMeter(t *testing.T) {
	const meter = "  % Total    % Received % Xferd  Average Speed   Time    Time     Time  Current\n" +
		"                                 Dload  Upload   Total   Spent    Left  Speed\n" +
		"\r  0     0    0     0    0     0      0      0 --:--:-- --:--:-- --:--:--     0" +
		"\r100 12.3M  100 12.3M    0     0   327k      0  0:00:01  0:00:01 --:--:--  327k"
	for output, want := range map[string]string{
		meter + "\ncurl: (22) The requested URL returned error: 500\n": "curl: (22) The requested URL returned error: 500",
		meter + "503 from db":                          "503 from db",
		"Health check exceeded timeout (2s): " + meter: "Health check exceeded timeout (2s):",
		"12:00:01 0 of 3 peers\r\n":                    "12:00:01 0 of 3 peers",
	} {
		h := &container.Health{Log: []*container.HealthcheckResult{{ExitCode: 1, Output: output}}}
		if got := LastOutput(h); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
