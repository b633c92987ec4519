// Package pathname compares paths, and translates them between the user's machine and nodes. It reads no files.
package pathname
