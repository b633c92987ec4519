// Package engineclient calls Docker Engine's API. [Engine] lists what the agent needs, and [Adapter] implements it.
//
// The adapter negotiates the API version again when the engine is upgraded, limits concurrent requests, and translates
// options for older engines. It also tells an engine that is down ([ErrUnavailable]) from one that refuses a request.
package engineclient
