package usage

import (
	"encoding/json"
	"math"
	"strconv"
)

// Value is a measured number, or unknown. The zero Value is unknown, and null in JSON. It has seven digits.
type Value struct {
	// inverted has the inverted bits of a float32, so that all zeros stand for a NaN.
	inverted uint32
}

// Known returns the Value of a number. A number that is negative or not finite is unknown.
func Known(x float64) Value {
	if !(x >= 0 && x <= math.MaxFloat32) {
		return Value{}
	}
	return Value{^math.Float32bits(float32(math.Abs(x)))}
}

// Known reports whether the number was measured.
func (v Value) Known() bool { return v.inverted != 0 }

// Get returns the number, and whether it is known.
func (v Value) Get() (x float64, known bool) { return v.Or(0), v.Known() }

// Or returns the number, or the fallback if the number is unknown.
func (v Value) Or(fallback float64) float64 {
	if !v.Known() {
		return fallback
	}
	return float64(math.Float32frombits(^v.inverted))
}

// Per returns the quotient, which is unknown if a side is unknown or the divisor is 0.
func (v Value) Per(divisor Value) Value { return Known(v.Or(math.NaN()) / divisor.Or(0)) }

// String returns the number with at most three decimals, or "unknown".
func (v Value) String() string {
	if !v.Known() {
		return "unknown"
	}
	return strconv.FormatFloat(math.Round(v.Or(0)*1000)/1000, 'f', -1, 64)
}

// MarshalJSON returns the number, or null.
func (v Value) MarshalJSON() ([]byte, error) {
	if !v.Known() {
		return []byte("null"), nil
	}
	return []byte(v.String()), nil
}

// UnmarshalJSON reads a number, or null.
func (v *Value) UnmarshalJSON(data []byte) error {
	x := math.NaN() // null leaves it
	err := json.Unmarshal(data, &x)
	*v = Known(x)
	return err
}
