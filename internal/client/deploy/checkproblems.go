package deploy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// This file reports the problems that the checks have found, each with its position in the Compose file.

// addProblems turns the problems that would abort the deployment halfway into refusals.
func (p *planner) addProblems() {
	for _, problem := range slices.Concat(p.problems, p.lostSettings(), p.imageProblems) {
		switch located := p.locate(problem); {
		case !problem.Warning:
			p.refuse(located)
		case problem.Kind == "image": // an unchecked image is this command's risk
			p.warn("%v", located)
		default:
			prefix := strings.TrimSuffix(located.Error(), problem.Message)
			p.addNote(note{prefix: prefix, subject: problem.Name, text: problem.Message})
		}
	}
}

// locate returns a problem with its file, line and key.
func (f *facts) locate(p api.Problem) error {
	key := f.key(p.Name)
	if p.Kind != "service" && p.Kind != "image" {
		key = f.stack.KeyOf(f.name, p.Kind+"s", p.Name)
	}
	if _, text, ok := strings.Cut(p.Message, " desc = "); ok {
		p.Message = text
	}
	refusal := &apierror.Error{Message: p.Message, Code: p.Code, Advice: p.Advice}
	switch {
	case p.Message == tooLarge:
		return fmt.Errorf("%s: %ss.%s: %s: a %s must be smaller than %s; put large data into an image or a volume",
			f.stack.Position(p.Kind+"s", key), p.Kind, key, p.Message, p.Kind, sizeLimits[p.Kind])
	case p.Kind == "image":
		return fmt.Errorf("%s: services.%s.image: %s", f.stack.Position("services", key, "image"), key, p.Message)
	case apierror.BadName.Describes(refusal), apierror.NameTooLong.Describes(refusal):
		p.Message += fmt.Sprintf(": %q", p.Name)
	case apierror.OnlyLabels.Describes(refusal): // findNewContent has found it only under another spelling
		return fmt.Errorf("%s: %ss.%s: %s %s exists with other content; give it another name",
			f.stack.Position(p.Kind+"s", key), p.Kind, key, p.Kind, p.Name)
	}
	return f.stack.LocateField(p.Message, p.Field, p.Kind+"s", key)
}
