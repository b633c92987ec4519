package repo

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// sentenceReaders has the codes whose patterns each package may match. Only remove entries: a new decision gets a field
// in cluster/details.go.
var sentenceReaders = map[string]string{
	"internal/client/converge": "NoBindSource NodeOutOfMemory NonZeroExit OverMemoryLimit Paused PullRefused " +
		"ReadyTimeout TaskFailed Unhealthy WaitsForVolume",
	"cmd/miniswarm/internal/dockercli": "Paused",
	"internal/admission/explain":       "EngineLost InProgress NodeDown NodeDrained",
	"internal/health/problems":         "NoSuitableNode Paused",
	"internal/load/bottleneck":         "OverMemoryLimit",
	"internal/rollout/errorrate":       "UpdateWaits",
	"internal/rollout/outcome":         "NoDomainPort NotReadyYet ReadyTimeout VolumeExcluded VolumeLost VolumeUndecided",
	"internal/study/recording":         "Completed Paused RolledBack",
	"internal/volume/volumeplace":      "VolumeLost VolumeMoving VolumeUndecided WaitsForVolume",
	"orchestrator": "HostPort InProgress MaxReplicas NetworkFull NoAddress NoDataPlane NoDevices NoGPUs NoPrivileged " +
		"Started UpdateWaits",
	"scheduler": "Constraints HostPort MaxReplicas NoDataPlane NoDevices NoGPUs NoMemory NoPlugin NoPrivileged " +
		"NoResources NoSuitableNode NotReady Platform TooOld",
	"internal/ui": "WaitsForVolume",
}

func TestNoNewCodeReadsSentences(t *testing.T) {
	// A name that is neither called nor asked for its text is a code that is matched, here or by whoever gets it.
	use := regexp.MustCompile(`\bstatuscode\.([A-Z]\w*)(\(|\.Text\()?`)
	found := 0
	for _, file := range filesNamed(t, ".go") {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, m := range use.FindAllStringSubmatch(read(t, file), -1) {
			if isType := m[1] == "Code" || m[1] == "Stop"; m[2] != "" || isType {
				continue
			}
			if found++; !slices.Contains(strings.Fields(sentenceReaders[filepath.Dir(file)]), m[1]) {
				t.Errorf("%s matches the text of %s: store the fact in a field, see cluster/details.go", file, m[0])
			}
		}
	}
	if found == 0 {
		t.Error("no code matches a text, so this test looks for the wrong thing")
	}
}
