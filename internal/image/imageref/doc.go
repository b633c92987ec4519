// Package imageref handles references to images in registries: their spellings, their digests, and the errors of
// resolving them.
package imageref
