package engineapi

import (
	"net/http"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/imagecheck"
)

// checkImage handles GET /miniswarm/images/check: 422 if the image is known to be missing, otherwise 204. With
// on-all-nodes=true, it returns 204 only if every node that is up has the image. The parameter service names the
// service whose stored registry credentials apply, and is empty for a new service.
func (s *Server) checkImage(c Manager, w http.ResponseWriter, r *http.Request) error {
	image := r.URL.Query().Get("image")
	if image == "" {
		return apierror.BadRequest("the parameter image is missing")
	}
	if r.URL.Query().Get("on-all-nodes") == "true" {
		if !imagecheck.OnAllNodes(r.Context(), c, image) {
			return apierror.New(http.StatusUnprocessableEntity, "image %s is not on every node", image)
		}
	} else if err := s.images.RefuseMissing(r.Context(), c, image, loginForCheck(c, r, image)); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// loginForCheck returns the credentials for a private registry: the request's, or else those stored with the service in
// the query.
func loginForCheck(c Manager, r *http.Request, image string) imagecheck.Login {
	query := r.URL.Query()
	login := imagecheck.Login{Auth: r.Header.Get(headerRegistryAuth), Uncertain: !query.Has("service")}
	if ref := query.Get("service"); ref != "" && login.Auth == "" {
		if svc := withUsableLogin(r.Context(), serviceBeforeUpdate(c, ref), image); svc != nil {
			login.Auth = svc.RegistryAuth
		}
	}
	return login
}

// imageVolumes responds with the volumes that images declare.
func imageVolumes(c Manager, w http.ResponseWriter, r *http.Request, images []string) error {
	return reply(w, http.StatusOK, imagecheck.Volumes(r.Context(), c, images))
}
