package ui

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/miniswarm/miniswarm/examples/lessons"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
	"github.com/miniswarm/miniswarm/simulate"
)

// This file loads the lessons: scenarios that ask the user to predict what the cluster will do. Each is a YAML file in
// examples/lessons that runs on a simulated cluster (a world). Its steps, or frames, are stored in a source, the
// timeline that the page shows.

type lessonInfo struct {
	ID      string `json:"id"`
	Title   string `json:"title"`
	Summary string `json:"summary"`
}

// lesson is a scenario that has been run to its end. The page reveals it question by question.
type lesson struct {
	lessonInfo
	Exercise string       `json:"exercise"`
	Parts    []lessonPart `json:"parts"`

	source *source
}

type lessonPart struct {
	Situation string   `json:"situation"`
	Question  string   `json:"question"`
	Choices   []string `json:"choices"`
	// Answer comes from the simulation, not from the file. It is one of the choices.
	Answer      string `json:"answer"`
	Explanation string `json:"explanation"`
	// AskAt and EndAt are the steps at which the question is asked and answered.
	AskAt int       `json:"askAt"`
	EndAt int       `json:"endAt"`
	Show  selection `json:"show,omitzero"`
}

// lessonFile is a lesson that is run when it is first opened, so that no lesson waits for the others.
type lessonFile struct {
	lessonInfo
	run func() (*lesson, error)
}

func listLessons() ([]lessonFile, error) {
	files, err := lessons.Files.ReadDir(".")
	if err != nil {
		return nil, fmt.Errorf("cannot list the lessons: %w; this is a bug in miniswarm, please report it", err)
	}
	// They come sorted by name, but 10 belongs after 9.
	slices.SortStableFunc(files, func(a, b fs.DirEntry) int {
		return strings.Index(a.Name(), "-") - strings.Index(b.Name(), "-")
	})
	all := make([]lessonFile, len(files))
	for i, file := range files {
		faulty := func(err error) error {
			return fmt.Errorf("this build of miniswarm has an invalid lesson (report it, unless you wrote it): "+
				"examples/lessons/%s: %w", file.Name(), err)
		}
		var head struct{ Title, Description string }
		text, err := lessons.Files.ReadFile(file.Name())
		if err := cmp.Or(err, yaml.Unmarshal(text, &head)); err != nil {
			return nil, faulty(err)
		}
		summary, _, _ := strings.Cut(head.Description, "\n")
		all[i].lessonInfo = lessonInfo{strings.TrimSuffix(file.Name(), ".yml"), head.Title, summary}
		all[i].run = sync.OnceValues(func() (*lesson, error) {
			l, err := loadLesson(file.Name())
			if err != nil {
				return nil, faulty(err)
			}
			return l, nil
		})
	}
	return all, nil
}

func loadLesson(name string) (*lesson, error) {
	text, err := lessons.Files.ReadFile(name)
	if err != nil {
		return nil, err
	}
	s, err := scenario.Parse(name, text)
	if err != nil {
		return nil, errors.Unwrap(err) // without the file's name, which the caller adds
	}
	world, err := s.World()
	if err != nil {
		return nil, err
	}
	l := &lesson{lessonInfo: lessonInfo{ID: strings.TrimSuffix(name, ".yml"), Title: s.Title}}
	l.Summary, l.Exercise, _ = strings.Cut(s.Description, "\n")
	l.source = newSource(sourceInfo{ID: l.ID, Kind: kindLesson, Title: l.Title})
	last := l.source.add(world.Frame())
	runUntil := func(elapsed time.Duration) int {
		for frame := range world.Until(simulate.Start.Add(elapsed)) {
			last = l.source.add(frame)
		}
		return last
	}
	for _, q := range s.Questions {
		part := lessonPart{Explanation: q.Explanation}
		part.Situation, part.Question, _ = strings.Cut(q.Ask, "\n")
		part.AskAt = runUntil(q.At - time.Nanosecond)
		part.EndAt = runUntil(q.AnswerAt)
		answer, err := q.Answer(l.source.frames)
		if err != nil {
			return nil, err
		}
		part.Answer = answer.Value
		for _, choice := range q.Choices {
			part.Choices = append(part.Choices, choiceText(choice))
			if (scenario.Question{Expect: choice}).Accepts(answer.Value) {
				part.Answer = choiceText(choice)
			}
		}
		if loaded := world.Traffic().Services(); answer.TaskID != "" {
			part.Show = selection{"task", answer.TaskID}
		} else if len(loaded) > 0 {
			part.Show = selection{"service", loaded[0]}
		}
		l.Parts = append(l.Parts, part)
	}
	return l, nil
}

// choiceText puts a range such as "500..700" into words.
func choiceText(choice string) string {
	switch low, high, isRange := strings.Cut(choice, ".."); {
	case !isRange:
		return choice
	case low == "":
		return "up to " + high
	case high == "":
		return low + " or more"
	default:
		return low + " to " + high
	}
}
