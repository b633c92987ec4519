// Package compose reads Compose files as Docker Compose does, and converts them into the specifications of a stack.
//
//	stack, err := compose.Load(compose.Options{Files: files, Dir: dir, Environment: env})
//	for _, n := range stack.Notes { ... } // FILE:LINE: KEY: ignored: REASON
//	specs, err := stack.Specs("shop")
//
// [Load] has three steps:
//
//  1. It scans each file once, because compose-go knows no lines. The scan compares keys and values with Compose's
//     schema and with [Keys], and records where each key is. The first mistake in the files is a [FileError].
//  2. compose-go replaces variables, follows include and extends, and merges the files into one model.
//  3. The model is normalized: each setting is left in one form, such as mem_limit below deploy.
//
// [Stack.Specs] converts that model into Swarm's specifications, and [Stack.YAML] prints it.
package compose
