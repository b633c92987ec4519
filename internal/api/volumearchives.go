package api

// The routes that carry a volume as a tar archive. A dry run answers with an [ArchivePlan]. Any other request is
// upgraded to a link of package volumecopy, whose first message is that plan.
const (
	ExportVolume Route = "GET /miniswarm/volumes/{name}/export"
	ImportVolume Route = "POST /miniswarm/volumes/{name}/import"
)

// ArchivePlan says what an export or import does.
type ArchivePlan struct {
	// Node is a name.
	Node string
	// Bytes is the data that the volume has now. Free is the space on the node's disk.
	Bytes, Free int64
	// Pauses names the containers that an export pauses.
	Pauses []string `json:",omitempty"`
	// Replaces says that an import deletes data.
	Replaces bool     `json:",omitempty"`
	Warnings []string `json:",omitempty"`
}
