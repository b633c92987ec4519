package queueing

import (
	"encoding/binary"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// service returns a service with a replica on each of the nodes.
func service(level float64, edit func(*Load), nodes ...int) Service {
	s := Service{Load: new(Default()), Level: level}
	if edit != nil {
		edit(s.Load)
	}
	for _, n := range nodes {
		s.Replicas = append(s.Replicas, Replica{Node: n})
	}
	return s
}

func users(think time.Duration) func(*Load) {
	return func(l *Load) { l.Users, l.Think = true, think }
}

// steady returns the last of many seconds.
func steady(nodes []float64, services ...Service) (last []Second) {
	for range 1000 {
		last = Step(nodes, services)
	}
	return last
}

func near(t *testing.T, what string, got, want, tolerance float64) {
	t.Helper()
	if !(math.Abs(got-want) <= tolerance*math.Max(math.Abs(want), 1e-3)) {
		t.Errorf("%s is %g, want %g", what, got, want)
	}
}

// One core is an M/M/1 queue with processor sharing, however many replicas share it.
func TestOneCoreIsMM1(t *testing.T) {
	for _, busy := range []float64{0.1, 0.5, 0.8, 0.97} {
		for _, replicas := range []int{1, 4} {
			s := steady([]float64{1}, service(100*busy, nil, make([]int, replicas)...))[0]
			name := fmt.Sprintf("at %g with %d replicas, ", busy, replicas)
			near(t, name+"the time", s.Mean, 0.01/(1-busy), 1e-6)
			near(t, name+"the queue", s.Queue, busy/(1-busy), 1e-6)
			near(t, name+"the use", s.CPU, busy, 1e-6)
			near(t, name+"P95", s.P95, -math.Log(0.05)*s.Mean, 1e-4)
			if s.Failed != 0 || s.Overloaded != (busy > 0.95) {
				t.Errorf("%s%+v", name, s)
			}
		}
	}
}

func TestFourCoresAreALittleSlowerThanMM4(t *testing.T) {
	for busy, waiting := range map[float64]float64{0.25: 0.0068, 0.5: 0.1739, 0.8: 2.3857, 0.9: 7.0898} { // Erlang C
		exact := 0.01 + waiting/(400*busy)
		if s := steady([]float64{4}, service(400*busy, nil, 0))[0]; s.Mean < exact || s.Mean > 1.16*exact {
			t.Errorf("at %g a request takes %g, and %g in M/M/4", busy, s.Mean, exact)
		}
	}
}

func TestUsersAgreeWithMeanValueAnalysis(t *testing.T) {
	for _, think := range []time.Duration{0, 50 * time.Millisecond, time.Second} {
		z, queue := think.Seconds(), 0.0
		for n := 1.0; n <= 400; n++ {
			exact := n / (z + 0.01*(1+queue))
			if queue = n - exact*z; n > 10 && int(n)%10 != 0 {
				continue
			}
			s, name := steady([]float64{1}, service(n, users(think), 0))[0], fmt.Sprintf("with %g users and %s, ", n, think)
			near(t, name+"the rate", s.Answered, exact, 0.07)
			near(t, name+"the users by Little's law", s.Answered*(z+s.Mean), n, 1e-6)
			if s.Answered > min(100, n/(z+0.01))*(1+1e-9) {
				t.Errorf("%s%g are more than the bounds allow", name, s.Answered)
			}
		}
	}
}

func TestABurstLeavesABacklog(t *testing.T) {
	services := []Service{service(600, nil, 0)}
	var answered float64
	for second := range 8 {
		s := Step([]float64{1}, services)[0]
		if services[0].Level, answered = 0, answered+s.Answered; s.Overloaded != (second < 5) || s.Failed > 0 {
			t.Errorf("second %d: %+v", second, s)
		}
	}
	near(t, "the answered requests", answered, 600, 1e-4)
}

func TestWhatLimitsAService(t *testing.T) {
	limited, dead, leastBusy := service(100, nil, 0), service(90, nil, 0, 1), service(240, nil, 0, 1)
	limited.Replicas[0].Limit, dead.Replicas[1].Dead, leastBusy.LeastBusy = 0.25, true, true
	spared := service(45, nil, 0, 1)
	spared.Replicas[1].Dead, spared.LeastBusy = true, true
	for name, c := range map[string]struct {
		service          Service
		answered, failed float64
	}{
		"the node":               {service(300, nil, 0, 0), 200, 100},
		"its limit":              {limited, 25, 75},
		"one thread":             {service(150, func(l *Load) { l.Cores = 1 }, 0), 100, 50},
		"no replica":             {service(50, nil), 0, 50},
		"no replica, with users": {service(30, users(3*time.Second)), 0, 10},
		"a dead replica in turn": {dead, 45, 45},
		"a dead one, least busy": {spared, 45, 0},
		"the small node in turn": {service(240, nil, 0, 1), 220, 20},
		"nothing, least busy":    {leastBusy, 240, 0},
		// Each user asks every 13 s: 3 s of thought and the timeout.
		"the timeout, with users": {service(2600, users(3*time.Second), 1), 100, 100},
	} {
		s := steady([]float64{2, 1}, c.service)[0]
		near(t, name+": the answered", s.Answered, c.answered, 0.01)
		near(t, name+": the failed", s.Failed, c.failed, 0.01)
	}
}

func TestServicesShareTheirNode(t *testing.T) {
	all := steady([]float64{2}, service(20, nil, 0), service(500, nil, 0), service(900, nil, 0, 0))
	for i, cores := range []float64{0.2, 0.6, 1.2} {
		near(t, fmt.Sprint("the use of service ", i), all[i].CPU, cores, 0.01)
	}
	if all[0].Overloaded || all[0].Mean > 0.02 {
		t.Errorf("the quiet service suffers: %+v", all[0])
	}
}

// playRandom plays random services with random changes, and calls each after every second.
func playRandom(seed uint64, each func(nodes []float64, before, after []Service, seconds []Second)) {
	rng := rand.New(rand.NewPCG(seed, 1))
	pick := func(values ...float64) float64 { return values[rng.IntN(len(values))] }
	span := func(values ...float64) time.Duration { return time.Duration(pick(values...)) * time.Microsecond }
	nodes, services := []float64{pick(0.5, 1, 8), pick(1, 2), 4}, make([]Service, 1+rng.IntN(3))
	for i := range services {
		s := &services[i]
		s.LeastBusy, s.Load = rng.IntN(2) == 0, &Load{
			Users: rng.IntN(2) == 0, Think: span(0, 1e4, 3e6), Cost: span(1, 5e3, 8e5), Wait: span(0, 1e5),
			Timeout: span(1e6, 1e7, 36e8), Cores: pick(0, 1),
		}
		for range rng.IntN(6) {
			s.Replicas = append(s.Replicas, Replica{Node: rng.IntN(len(nodes)), Limit: pick(0, 0, 0.01, 0.2, 2)})
		}
	}
	for range 60 {
		var before []Service
		for i := range services {
			s := &services[i]
			if s.Lost, s.Handed = pick(0, 0, 0, 0, 3), pick(0, 0, 0, 0, 0, 70); rng.IntN(6) == 0 {
				s.Level = pick(0, 1, 7, 300, 5000, MaxLevel)
			}
			if n := len(s.Replicas); n > 0 && rng.IntN(10) == 0 {
				s.Replicas[rng.IntN(n)].Dead = rng.IntN(2) == 0
			}
			before = append(before, Service{Replicas: append([]Replica(nil), s.Replicas...)})
		}
		each(nodes, before, services, Step(nodes, services))
	}
}

func TestNothingIsLostOrOverbooked(t *testing.T) {
	for _, seed := range testseed.Range(t, 500) {
		playRandom(seed, func(nodes []float64, before, after []Service, seconds []Second) {
			used := make([]float64, len(nodes))
			for i, s := range after {
				second := seconds[i]
				came := second.Arrived + s.Lost + s.Handed
				for j, r := range s.Replicas {
					used[r.Node], came = used[r.Node]+r.CPU, came+before[i].Replicas[j].Queue
					if !(min(r.Queue, r.Doomed, r.Arrived, r.Answered, r.Failed) >= 0) || r.Busy() > 1+1e-9 ||
						r.Limit > 0 && r.CPU > r.Limit+1e-9 || s.Load.Cores > 0 && r.CPU > s.Load.Cores+1e-9 {
						t.Errorf("a replica has %+v", r)
					}
				}
				near(t, "what has left or waits", second.Answered+second.Failed+second.Queue+1, came+1, 1e-6)
				if least := (s.Load.Cost + s.Load.Wait).Seconds(); second.Answered > 0 &&
					!(least <= second.Mean+1e-9 && second.Mean <= second.P95+1e-9 && second.P95 <= s.Load.Timeout.Seconds()+1e-9) {
					t.Errorf("%+v gives %+v", s.Load, second)
				}
				if !s.Load.Users {
					near(t, "what has arrived", second.Arrived+1, s.Level+1, 1e-6)
				}
			}
			for i, cores := range nodes {
				if used[i] > cores+1e-9 {
					t.Errorf("%g of %g cores are used", used[i], cores)
				}
			}
			if t.Failed() {
				t.Fatalf("with the seed %d", seed)
			}
		})
	}
}

// The sum changes with the model. It must not differ between platforms: also try GOOS=js GOARCH=wasm.
//
// No new seeds: the result is compared with a recorded one.
func TestResultsAreTheSameBitForBit(t *testing.T) {
	sum := fnv.New64a()
	for seed := range uint64(50) {
		playRandom(seed, func(_ []float64, _, _ []Service, seconds []Second) {
			if err := binary.Write(sum, binary.BigEndian, seconds); err != nil {
				t.Fatal(err)
			}
		})
	}
	if got := fmt.Sprintf("%x", sum.Sum64()); got != "ae63701dccff42ed" {
		t.Errorf("the sum of all results is %s", got)
	}
}

// On amd64 no test would notice a product that arm64 fuses with an addition.
func TestEveryProductIsRounded(t *testing.T) {
	files := token.NewFileSet()
	names, _ := filepath.Glob("*.go")
	for _, name := range names {
		f, err := parser.ParseFile(files, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.File:
				return !strings.HasSuffix(name, "_test.go")
			case *ast.GenDecl:
				return n.Tok != token.CONST
			case *ast.FuncDecl:
				return n.Name.Name != "mul"
			case *ast.BinaryExpr:
				if n.Op == token.MUL {
					t.Errorf("%s: use mul", files.Position(n.Pos()))
				}
			}
			return true
		})
	}
}
