package main

// Every store of a new cluster begins with its replica of the same regions. Left to itself, unistore would begin
// with one replica and make the others from Raft snapshots. Those carry no data, and a store that applies one may
// crash, and then crashes at each start.

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/ngaut/unistore/raftstore"
	"github.com/pingcap/kvproto/pkg/metapb"
	"github.com/pingcap/kvproto/pkg/pdpb"
	"github.com/pingcap/kvproto/pkg/raft_serverpb"
	"github.com/pingcap/tidb/store/mockstore/unistore/pd"
	"github.com/pingcap/tidb/util/codec"
)

// The ids of the first stores, regions and replicas lie above those that PD allocates.
const foundingIDs = 1_000_000_000

// foundingRegions are divided at the keys where unistore divides a new cluster.
func foundingRegions(stores int) []*metapb.Region {
	var regions []*metapb.Region
	var start []byte
	for i, end := range []string{"m", "n", "t", "u", ""} {
		region := &metapb.Region{
			Id: foundingIDs + 100*uint64(i+1), StartKey: start,
			RegionEpoch: &metapb.RegionEpoch{Version: 2, ConfVer: 2},
		}
		if end != "" {
			region.EndKey = codec.EncodeBytes(nil, []byte(end))
		}
		for store := uint64(1); store <= uint64(stores); store++ {
			region.Peers = append(region.Peers, &metapb.Peer{Id: region.Id + store, StoreId: foundingIDs + store})
		}
		regions, start = append(regions, region), region.EndKey
	}
	return regions
}

// beginFounding says whether the store is new. It removes what an interrupted founding has left.
func beginFounding(folder string) (bool, error) {
	if _, err := os.Stat(foundingMark(folder)); err != nil && holdsData(folder) {
		return false, nil
	}
	return true, errors.Join(os.MkdirAll(foundingMark(folder), 0o755),
		os.RemoveAll(filepath.Join(folder, "kv")), os.RemoveAll(filepath.Join(folder, "raft")))
}

func foundingMark(folder string) string { return filepath.Join(folder, "founding") }

func found(options storeOptions, engines *raftstore.Engines, client pd.Client) error {
	ctx, regions := context.Background(), foundingRegions(options.stores)
	store := &metapb.Store{Id: foundingIDs + uint64(options.number), Address: options.reachedAt()}
	if options.number == 1 {
		// PD takes only one region with one replica. The first heartbeats replace it, because their epoch is later.
		whole := &metapb.Region{Id: regions[0].Id, Peers: regions[0].Peers[:1], RegionEpoch: &metapb.RegionEpoch{Version: 1, ConfVer: 1}}
		answer, err := client.Bootstrap(ctx, store, whole)
		if err != nil {
			return err
		}
		if refusal := answer.GetHeader().GetError(); refusal != nil && refusal.Type != pdpb.ErrorType_ALREADY_BOOTSTRAPPED {
			return errors.New(refusal.Message)
		}
	}
	if err := raftstore.BootstrapStore(engines, client.GetClusterID(ctx), store.Id); err != nil {
		return err
	}
	batch := new(raftstore.WriteBatch)
	for _, region := range regions {
		raftstore.WritePeerState(batch, region, raft_serverpb.PeerState_Normal, nil)
	}
	if err := engines.WriteKV(batch); err != nil {
		return err
	}
	return os.Remove(foundingMark(options.dir))
}
