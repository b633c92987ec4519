package doctor

// Room is FreeSpaceAdvice.
//
// Deprecated: use FreeSpaceAdvice.
func Room(stateDir, engineDir string) string { return FreeSpaceAdvice(stateDir, engineDir) }
