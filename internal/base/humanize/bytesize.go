package humanize

import (
	"math"
	"strconv"
)

// Bytes returns a size with at most one decimal: "1.5 GiB".
func Bytes(bytes int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	v, u := float64(bytes), 0
	for math.Abs(tenths(v)) >= 1024 && u < len(units)-1 {
		v, u = v/1024, u+1
	}
	return strconv.FormatFloat(tenths(v), 'f', -1, 64) + " " + units[u]
}

func tenths(v float64) float64 { return math.Round(v*10) / 10 }
