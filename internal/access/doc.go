// Package access is the room of keys that are not root, and of the log of who did what. It has no code.
package access
