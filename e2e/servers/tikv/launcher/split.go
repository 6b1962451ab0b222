package main

// `split` divides regions at given keys, so that a small ledger lies in many regions.

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/pingcap/kvproto/pkg/kvrpcpb"
	"github.com/pingcap/kvproto/pkg/tikvpb"
	"github.com/pingcap/tidb/store/mockstore/unistore/pd"
	"github.com/pingcap/tidb/util/codec"
	"google.golang.org/grpc"
)

func split(arguments []string) error {
	if len(arguments) < 2 {
		return misuse("split takes the endpoints of PD, and keys in hex")
	}
	if err := logTo(""); err != nil {
		return err
	}
	client, err := pd.NewClient(strings.Split(arguments[0], ","), "")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	for _, text := range arguments[1:] {
		key, err := hex.DecodeString(text)
		if err != nil {
			return misuse("the key %q is not in hex", text)
		}
		for err = splitAt(ctx, client, key); err != nil; err = splitAt(ctx, client, key) {
			if !pause(ctx, pollInterval) {
				return fmt.Errorf("no region begins at %s: %w", text, err)
			}
		}
	}
	return nil
}

// splitAt succeeds if PD knows a region that begins at the key. Otherwise it asks the leading store for one.
func splitAt(ctx context.Context, client pd.Client, key []byte) error {
	encoded := codec.EncodeBytes(nil, key)
	region, err := client.GetRegion(ctx, encoded)
	if err != nil || bytes.Equal(region.Meta.GetStartKey(), encoded) {
		return err
	}
	if region.Leader.GetStoreId() == 0 {
		return fmt.Errorf("region %d has no leader", region.Meta.GetId())
	}
	store, err := client.GetStore(ctx, region.Leader.StoreId)
	if err != nil {
		return err
	}
	connection, err := grpc.Dial(store.GetAddress(), grpc.WithInsecure())
	if err != nil {
		return err
	}
	defer connection.Close()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	answer, err := tikvpb.NewTikvClient(connection).SplitRegion(ctx, &kvrpcpb.SplitRegionRequest{
		Context:   &kvrpcpb.Context{RegionId: region.Meta.Id, RegionEpoch: region.Meta.RegionEpoch, Peer: region.Leader},
		SplitKeys: [][]byte{key},
	})
	if err != nil {
		return err
	}
	return fmt.Errorf("the store answered %v", answer)
}
