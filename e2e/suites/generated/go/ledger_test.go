//go:build generated

package generated

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"testing"

	"example.com/generated/ledger"
)

// answer returns the decoded body of a call that must succeed.
func answer[T any](value T, _ *http.Response, err error) T {
	var failure interface{ Body() []byte }
	if errors.As(err, &failure) {
		panic(fmt.Sprintf("%v: %s", err, failure.Body()))
	}
	return must(value, err)
}

func TestTheClientOfAPIv2PaysAndReads(t *testing.T) {
	configuration := ledger.NewConfiguration()
	configuration.Servers[0].URL = os.Getenv("LEDGER_URL")
	client := ledger.NewAPIClient(configuration)
	ctx := t.Context()
	send := func(body []byte) (*ledger.Reports, *http.Response, error) {
		return client.TransactionsAPI.SendTransactions(ctx).Body(json.RawMessage(body)).Wait("committed").Execute()
	}
	alice, key := keyOf("alice")
	bob, _ := keyOf("bob")
	chain := answer(client.FederationAPI.GetStatus(ctx).Execute()).ChainId

	data := Object{"name": "Go <ü>\x1f", "rate": 0.00005}
	create := Create(alice, data, nil, Output(alice, 20), Output(alice, 980))
	created := answer(send(Sign(create, key))).Report
	equal(t, created.Status, "committed")
	asset := created.GetId()

	pay := func(text string) []byte {
		var spent []Spent
		sum := 0
		unspent := client.OutputsAPI.FindOutputs(ctx).PublicKey(Base58(alice)).AssetId(asset).Spent(false)
		for _, output := range answer(unspent.Execute()).Items {
			spent = append(spent, Spent{output.TransactionId, int(output.OutputIndex)})
			sum += must(strconv.Atoi(output.Amount))
		}
		metadata := Object{"$cairn": Object{"chain": chain, "idempotency": Idempotency(alice, text)}}
		return Sign(Transfer(alice, asset, spent, metadata, Output(bob, 25), Output(alice, sum-25)), key)
	}
	paid := answer(send(pay("go-1"))).Report
	_, _, err := send(pay("go-1"))
	equal(t, err.(*ledger.GenericOpenAPIError).Model().(ledger.Problem).Code, "IDEMPOTENCY_KEY_USED")
	list := *answer(send(must(json.Marshal([]json.RawMessage{pay("go-2")})))).ArrayOfReport
	equal(t, list[0].Status, "committed")

	balances := answer(client.AccountsAPI.GetBalances(ctx, Base58(bob)).AssetId(asset).Execute())
	equal(t, balances.Items[0].Own, "50")
	id := paid.GetId()
	equal(t, answer(client.TransactionsAPI.GetTransaction(ctx, id).Execute()).Transaction.Outputs[1].Amount, "975")
	equal(t, len(answer(client.AssetsAPI.GetAssetHistory(ctx, asset).Execute()).Items), 3)
	equal(t, len(answer(client.AccountsAPI.GetAccountStatement(ctx, Base58(bob)).AssetId(asset).Execute()).Items), 2)
	equal(t, answer(client.AssetsAPI.GetAsset(ctx, asset).Execute()).Data["name"], data["name"])
	receipt := must(answer(client.TransactionsAPI.GetReceipt(ctx, id).Execute()).ToMap())
	equal(t, answer(client.ReceiptsAPI.VerifyReceipt(ctx).Body(receipt).Execute()).Proof.GetTransactionId(), id)

	// The client refuses an answer that lacks a field of the document, or has another one.
	answer(client.AccountsAPI.GetHolders(ctx, asset).Execute())
	answer(client.AccountsAPI.GetSupply(ctx, asset).Execute())
	answer(client.AssetsAPI.FindAssets(ctx).Execute())
	answer(client.AssetsAPI.FindStatements(ctx).Execute())
	answer(client.AssetsAPI.GetStanding(ctx, asset).Execute())
	answer(client.BlocksAPI.GetBlock(ctx, paid.GetHeight()).Execute())
	answer(client.BlocksAPI.GetHeader(ctx, paid.GetHeight()).Execute())
	answer(client.BlocksAPI.ListBlocks(ctx).Execute())
	answer(client.ClassesAPI.GetPolicy(ctx).Execute())
	answer(client.ClassesAPI.ListClasses(ctx).Execute())
	answer(client.FederationAPI.ListValidators(ctx).Execute())
	answer(client.OutputsAPI.FindOutputs(ctx).Execute())
	answer(client.RecordsAPI.FindRecords(ctx).Execute())
	for _, step := range answer(client.TransactionsAPI.FindTransactions(ctx).Execute()).Items {
		answer(client.TransactionsAPI.GetTransaction(ctx, step.Id).Execute())
	}
}
