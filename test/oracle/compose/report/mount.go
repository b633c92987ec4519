package report

// ControlSocket is where the test listens in the shared directory. A probe that observes a mount connects to it, and
// serves net/rpc on that connection. So the directory can be read-only, and does not form a placement group.
const ControlSocket = "control.sock"

// A mounted directory has these files. A mounted file has the lines of both.
const (
	// MarksFile gets a line from each process that starts.
	MarksFile = "marks"
	// ContentFile comes from the project, the image or the host.
	ContentFile = "content"
)

// MarkPrefix distinguishes marks from content.
const MarkPrefix = "probe-mark-"

// Mount is what a process sees in the mount under test.
type Mount struct {
	Service, Node string
	// Mark is different for each start of the process. WriteError says why the mount is not writable.
	Mark, WriteError string
	// Marks and Content are the lines that the mount has now.
	Marks, Content []string
}
