package healthcheck

import (
	"regexp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
)

// maxCheckOutput is how many characters of a health check's output a task's error has. The engine keeps 4 KiB.
const maxCheckOutput = 200

// curlMeter matches the headings and rows of curl's progress meter. Other output can follow a row without a newline.
var curlMeter = regexp.MustCompile(`% Total +% Received +% Xferd.*|Dload +Upload +Total +Spent +Left +Speed|` +
	`\r(?: *[\d.]+[kMGTP]? ){8}[ \d:dh-]{26} [ \d.kMGTP]{5}`)

// LastOutput returns the end of what the last failed health check printed, as one line. Programs such as curl name the
// reason last.
func LastOutput(h *container.Health) string {
	for _, result := range slices.Backward(h.Log) {
		if result != nil && result.ExitCode != 0 {
			text := []rune(strings.Join(strings.Fields(curlMeter.ReplaceAllString(result.Output, " ")), " "))
			if len(text) > maxCheckOutput {
				return "..." + string(text[len(text)-maxCheckOutput:])
			}
			return string(text)
		}
	}
	return ""
}
