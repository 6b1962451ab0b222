package main

// The supervisor: starts PD and the stores, waits until every region has its
// voters, says so, and ends them all when it is told to.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"
)

const (
	startTimeout = 2 * time.Minute
	stopTimeout  = 5 * time.Second
)

type supervisor struct {
	layout    *layout
	options   upOptions
	placement *placement
	processes []*process
	fallen    chan *process
}

var errAsked = errors.New("asked to end")

func up(options upOptions) error {
	plan, err := planLayout(options)
	if err != nil {
		return err
	}
	lock, err := lockFolder(plan.path("lock"))
	if err != nil {
		return err
	}
	defer lock.Close()
	if address := plan.taken(); address != "" {
		return fmt.Errorf("%s is taken by another program; --base-port 0 in an empty folder picks free ports", address)
	}
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer cancel()
	if options.untilEOF {
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin)
			cancel()
		}()
	}
	revive := make(chan os.Signal, 1)
	signal.Notify(revive, syscall.SIGHUP)

	var files *security
	if plan.TLS {
		if !plan.Formed {
			err = writeCertificates(plan.path("tls"))
		}
		files = securityIn(plan.path("tls"))
		_, loading := files.load()
		if err := errors.Join(err, loading); err != nil {
			return err
		}
	}
	s := &supervisor{layout: plan, options: options, placement: newPlacement(plan.pdEndpoints(), files)}
	s.plan()
	defer s.stop()
	if err := s.form(ctx); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	go s.placement.keepRuleAway(ctx)
	fmt.Printf("ready pd=%s\n", plan.pdEndpoints())
	return s.watch(ctx, revive)
}

// lockFolder keeps a second supervisor away. The kernel lets go with the process.
func lockFolder(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		file.Close()
		return nil, fmt.Errorf("another cairn-tikv-dev runs in this folder (%s is locked)", path)
	}
	return file, nil
}

func (s *supervisor) plan() {
	s.processes = nil
	for i := range s.layout.pds() {
		s.processes = append(s.processes, s.pdProcess(i))
	}
	for i := 1; i <= s.layout.Stores; i++ {
		s.processes = append(s.processes, s.storeProcess(i))
	}
	s.fallen = make(chan *process, 16*len(s.processes))
}

// form starts everything and waits for the voters.
func (s *supervisor) form(ctx context.Context) error {
	if err := s.writeConfigs(); err != nil {
		return err
	}
	if !s.layout.Formed {
		if err := s.layout.wipe(); err != nil {
			return err
		}
	}
	if err := s.startFallen(ctx); err != nil {
		return err
	}
	if err := s.awaitVoters(ctx); err != nil {
		return err
	}
	s.layout.Formed = true
	return errors.Join(s.layout.save(), s.saveState())
}

// startFallen starts whatever does not run, PD first, and waits until each serves.
func (s *supervisor) startFallen(ctx context.Context) error {
	for i, process := range s.processes {
		if process.running() {
			continue
		}
		if err := process.start(s.fallen); err != nil {
			return err
		}
		serves := s.placement.healthy
		if store := i + 1 - s.layout.pds(); store > 0 {
			serves = func(ctx context.Context) bool { return storeServes(ctx, s.layout.storeStatus(store)) }
		} else if store < 0 {
			// A PD serves only together with the others.
			continue
		}
		// The first store bootstraps the cluster: the others join it, so one
		// after the other.
		if err := s.await(ctx, process.name+" did not start", process, serves); err != nil {
			return err
		}
		if err := s.saveState(); err != nil {
			return err
		}
	}
	return nil
}

func storeServes(ctx context.Context, status string) bool {
	connection, err := (&net.Dialer{Timeout: requestTimeout}).DialContext(ctx, "tcp", status)
	return err == nil && connection.Close() == nil
}

func (s *supervisor) awaitVoters(ctx context.Context) error {
	return s.await(ctx, "some regions lack voters", nil, func(ctx context.Context) bool {
		return s.placement.dropRule(ctx) && s.placement.replicated(ctx, s.layout.Stores)
	})
}

// await polls until it holds; it gives up when the time is over, when asked to
// end, or when the process it is about (all of them, if nil) has ended.
func (s *supervisor) await(ctx context.Context, otherwise string, about *process, holds func(context.Context) bool) error {
	for end := time.Now().Add(startTimeout); time.Now().Before(end); {
		if holds(ctx) {
			return nil
		}
		for _, process := range s.processes {
			if (about == nil || about == process) && process.command != nil && !process.running() {
				return fmt.Errorf("%s ended: %s", process.name, process.why())
			}
		}
		if !pause(ctx, pollInterval) {
			return errAsked
		}
	}
	return fmt.Errorf("%s within %s; logs are in %s", otherwise, startTimeout, s.layout.dir)
}

func (s *supervisor) watch(ctx context.Context, revive <-chan os.Signal) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case process := <-s.fallen:
			if process.running() {
				continue
			}
			fmt.Fprintf(os.Stderr, "cairn-tikv-dev: %s has ended: %s\n", process.name, process.why())
			if err := s.saveState(); err != nil {
				return err
			}
		case <-revive:
			if err := s.startFallen(ctx); err != nil && ctx.Err() == nil {
				fmt.Fprintf(os.Stderr, "cairn-tikv-dev: %v\n", err)
			}
			if err := s.saveState(); err != nil {
				return err
			}
		}
	}
}

// stop asks all at once, and kills those that do not listen. A process under
// SIGSTOP hears nothing but SIGKILL.
func (s *supervisor) stop() {
	for _, process := range s.processes {
		process.signal(syscall.SIGTERM)
	}
	deadline := time.After(stopTimeout)
	for _, process := range s.processes {
		if process.command == nil {
			continue
		}
		select {
		case <-process.ended:
		case <-deadline:
			expired := make(chan time.Time)
			close(expired)
			deadline = expired
			process.signal(syscall.SIGKILL)
			<-process.ended
		}
	}
	_ = s.saveState()
}

// state is DIR/state.json, for tests and for people.
type state struct {
	Supervisor int            `json:"supervisor"`
	PD         string         `json:"pd"`
	Processes  []processState `json:"processes"`
}

type processState struct {
	Name string `json:"name"`
	// 0 while it does not run.
	PID     int    `json:"pid"`
	Address string `json:"address"`
}

func (s *supervisor) saveState() error {
	now := state{Supervisor: os.Getpid(), PD: s.layout.pdEndpoints()}
	for _, process := range s.processes {
		now.Processes = append(now.Processes, processState{process.name, process.pid(), process.address})
	}
	return writeJSON(s.layout.path("state.json"), now)
}
