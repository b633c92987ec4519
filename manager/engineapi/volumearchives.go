package engineapi

import (
	"net/http"

	"github.com/miniswarm/miniswarm/internal/volume/volumearchive"
)

func exportVolume(c Manager, w http.ResponseWriter, r *http.Request) error {
	return volumearchive.Export(c, w, r)
}

func importVolume(c Manager, w http.ResponseWriter, r *http.Request) error {
	return volumearchive.Import(c, w, r)
}

func volumeContents(c Manager, w http.ResponseWriter, r *http.Request) error {
	return volumearchive.Inspect(c, w, r)
}
