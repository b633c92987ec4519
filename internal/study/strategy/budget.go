package strategy

// Budget limits the Starlark execution steps of all scripts that share it. It is not for concurrent use.
type Budget struct {
	// Steps is how many are left.
	Steps uint64
	// Err is the first error of a script or, once the steps are spent, the [*Error] that says so.
	Err error
}

// WithBudget returns a copy that spends from b, which may be nil.
func (s *Script) WithBudget(b *Budget) *Script {
	c := *s
	c.budget = b
	return &c
}

// Spent reports whether a script has been stopped for lack of steps.
func (b *Budget) Spent() bool { return b.Steps == 0 && b.Err != nil }

// spend takes steps, and reports whether any are left.
func (b *Budget) spend(steps uint64) bool {
	if b == nil {
		return true
	}
	b.Steps -= min(steps, b.Steps)
	return b.Steps > 0
}

func (b *Budget) recordError(mistake *Error) {
	if b != nil && (b.Err == nil || b.Steps == 0) {
		b.Err = mistake
	}
}
