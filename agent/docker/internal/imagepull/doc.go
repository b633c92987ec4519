// Package imagepull decides whether a task's image must be pulled, and shares one pull between the tasks that need it.
// For a private registry, it passes the task's credentials to the engine.
//
// The methods of [Images] are public through an alias in package docker. [Ensure] is only for its controllers, so it is
// a function.
package imagepull
