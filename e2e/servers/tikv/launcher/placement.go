package main

// What the supervisor asks PD over HTTP.

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	pollInterval     = 100 * time.Millisecond
	requestTimeout   = 2 * time.Second
	responseBytesMax = 16 << 20
	ruleInterval     = time.Second
)

type placement struct {
	scheme  string
	members []string
	client  http.Client
}

func newPlacement(endpoints string, files *security) *placement {
	p := &placement{scheme: "http", members: strings.Split(endpoints, ","), client: http.Client{Timeout: requestTimeout}}
	if files != nil {
		dial := func(ctx context.Context, _, address string) (net.Conn, error) {
			return files.dial(ctx, address, "http/1.1")
		}
		p.scheme, p.client.Transport = "https", &http.Transport{DialTLSContext: dial}
	}
	return p
}

func (p *placement) call(ctx context.Context, method, path string, answer any) (err error) {
	for _, member := range p.members {
		if err = p.callMember(ctx, member, method, path, answer); err == nil {
			break
		}
	}
	return err
}

func (p *placement) callMember(ctx context.Context, member, method, path string, answer any) error {
	request, err := http.NewRequestWithContext(ctx, method, p.scheme+"://"+member+"/pd/api/v1/"+path, nil)
	if err != nil {
		return err
	}
	response, err := p.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("PD answered %s to %s", response.Status, path)
	}
	if answer == nil {
		return nil
	}
	return json.NewDecoder(io.LimitReader(response.Body, responseBytesMax)).Decode(answer)
}

func (p *placement) healthy(ctx context.Context) bool {
	var leader struct {
		Name string `json:"name"`
	}
	return p.call(ctx, http.MethodGet, "leader", &leader) == nil && leader.Name != ""
}

type region struct {
	StartKey     string `json:"start_key"`
	EndKey       string `json:"end_key"`
	Leader       *peer  `json:"leader"`
	Peers        []peer `json:"peers"`
	PendingPeers []peer `json:"pending_peers"`
	DownPeers    []any  `json:"down_peers"`
}

type peer struct {
	ID       uint64 `json:"id"`
	RoleName string `json:"role_name"`
}

// replicated says whether each of several regions has a leader and as many
// healthy voters as there are stores.
func (p *placement) replicated(ctx context.Context, stores int) bool {
	var answer struct {
		Regions []region `json:"regions"`
	}
	if p.call(ctx, http.MethodGet, "regions", &answer) != nil || len(answer.Regions) == 0 {
		return false
	}
	starts := map[string]bool{}
	for _, region := range answer.Regions {
		starts[region.StartKey] = true
	}
	for _, region := range answer.Regions {
		// Where no region follows, one has not reported yet.
		if !region.healthy(stores) || !starts[region.EndKey] {
			return false
		}
	}
	return true
}

func (r region) healthy(stores int) bool {
	if r.Leader == nil || r.Leader.ID == 0 || len(r.Peers) != stores || len(r.PendingPeers)+len(r.DownPeers) != 0 {
		return false
	}
	for _, peer := range r.Peers {
		if peer.RoleName != "Voter" {
			return false
		}
	}
	return true
}

// keepRuleAway deletes PD's label rule of keyspace 0 whenever PD has it. It
// asks for splits at keys where this server cannot split; PD would try for ever
// and place no replica of those regions meanwhile. PD makes it when it first
// leads, which a restart may repeat.
func (p *placement) keepRuleAway(ctx context.Context) {
	for pause(ctx, ruleInterval) {
		p.dropRule(ctx)
	}
}

func (p *placement) dropRule(ctx context.Context) bool {
	var rules []struct {
		ID string `json:"id"`
	}
	if p.call(ctx, http.MethodGet, "config/region-label/rules", &rules) != nil {
		return false
	}
	for _, rule := range rules {
		if p.call(ctx, http.MethodDelete, "config/region-label/rule/"+url.PathEscape(rule.ID), nil) != nil {
			return false
		}
	}
	return true
}

// pause waits, or says false at once when the context ends.
func pause(ctx context.Context, duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
