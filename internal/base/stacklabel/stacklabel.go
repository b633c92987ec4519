// Package stacklabel names the label by which Docker's tools group objects into a stack.
package stacklabel

// Key is the label that has the name of an object's stack.
const Key = "com.docker.stack.namespace"
