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
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
	"github.com/miniswarm/miniswarm/internal/study/walkthrough"
)

// This file loads the lessons. A walkthrough explains each of its steps. The numbered lessons ask the user to predict
// what the cluster will do: each is a scenario file in examples/lessons that runs on a simulated cluster (a world). A
// lesson's steps, or frames, are stored in a source, the timeline that the page shows.

type lessonInfo struct {
	ID      string `json:"id"`
	Title   string `json:"title"`
	Summary string `json:"summary"`
	// Number is 0 for a walkthrough.
	Number int `json:"number"`
}

// lesson has been run to its end. The page reveals it question by question, or step by step.
type lesson struct {
	lessonInfo
	Exercise string       `json:"exercise"`
	Parts    []lessonPart `json:"parts,omitempty"`
	// Steps is set in a walkthrough, and has an element for each step of the source.
	Steps []walkthrough.Step `json:"steps,omitempty"`
	// UsesElections and UsesVolumes say which panels the lesson needs.
	UsesElections bool `json:"usesElections"`
	UsesVolumes   bool `json:"usesVolumes"`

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
	var all []lessonFile
	for _, w := range walkthrough.All {
		info := lessonInfo{ID: w.ID, Title: w.Title, Summary: w.Summary}
		all = append(all, lessonFile{info, sync.OnceValues(func() (*lesson, error) { return loadWalkthrough(info, w) })})
	}
	scenarios, err := listScenarios()
	return append(all, scenarios...), err
}

func newLesson(info lessonInfo, exercise string) *lesson {
	src := newSource(sourceInfo{ID: info.ID, Kind: kindLesson, Title: info.Title, Exercise: exercise})
	return &lesson{lessonInfo: info, Exercise: exercise, source: src}
}

func loadWalkthrough(info lessonInfo, w walkthrough.Lesson) (*lesson, error) {
	steps, err := w.Run()
	if err != nil {
		return nil, fmt.Errorf("cannot run the lesson %q: %w; this is a bug in miniswarm, please report it", w.ID, err)
	}
	l := newLesson(info, w.Exercise)
	l.Steps = steps
	for _, step := range steps {
		l.source.add(step.Frame)
	}
	return l, nil
}

func listScenarios() ([]lessonFile, error) {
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
		all[i].lessonInfo = lessonInfo{strings.TrimSuffix(file.Name(), ".yml"), head.Title, summary, i + 1}
		all[i].run = sync.OnceValues(func() (*lesson, error) {
			l, err := loadScenario(all[i].lessonInfo, file.Name(), text)
			if err != nil {
				return nil, faulty(err)
			}
			return l, nil
		})
	}
	return all, nil
}

func loadScenario(info lessonInfo, name string, text []byte) (*lesson, error) {
	s, err := scenario.Parse(name, text)
	if err != nil {
		return nil, errors.Unwrap(err) // without the file's name, which the caller adds
	}
	world, err := s.World()
	if err != nil {
		return nil, err
	}
	_, exercise, _ := strings.Cut(s.Description, "\n")
	l := newLesson(info, exercise)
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
		l.UsesElections = l.UsesElections || q.Leader
	}
	l.UsesVolumes = len(volumesOf(l.source.at(last).volumes(), nil).Volumes) > 0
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
