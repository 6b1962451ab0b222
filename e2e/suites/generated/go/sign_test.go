package generated

import (
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"os"
	"regexp"
	"testing"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func equal[T comparable](t *testing.T, found, wanted T) {
	t.Helper()
	if found != wanted {
		t.Fatalf("%v instead of %v", found, wanted)
	}
}

func vector(name string) string {
	page := must(os.ReadFile(os.Getenv("SIGNING_PAGE")))
	return string(regexp.MustCompile(`(?m)^` + name + `  +(.*)$`).FindSubmatch(page)[1])
}

func keyOf(owner string) (ed25519.PublicKey, ed25519.PrivateKey) {
	key := ed25519.NewKeyFromSeed(must(hex.DecodeString(vector(owner + ".seed"))))
	return key.Public().(ed25519.PublicKey), key
}

func TestTheStepsOfThePageGiveItsVectors(t *testing.T) {
	alice, key := keyOf("alice")
	bob, _ := keyOf("bob")
	var given any
	equal(t, json.Unmarshal([]byte(vector("json.given")), &given), nil)
	equal(t, Canonical(given), vector("json.canonical"))

	create := Create(alice, Object{"name": "Points"}, nil, Output(alice, 1000))
	asset := vector("create.id")
	metadata := Object{"$cairn": Object{"idempotency": Idempotency(alice, "order-17")}, "order": 17}
	transfer := Transfer(alice, asset, []Spent{{asset, 0}}, metadata, Output(bob, 25), Output(alice, 975))
	for name, transaction := range map[string]Object{"create": create, "transfer": transfer} {
		equal(t, Canonical(transaction), vector(name+".body"))
		Sign(transaction, key)
		equal(t, transaction["id"].(string), vector(name+".id"))
	}

	equal(t, ThresholdURI(1, alice, bob), vector("either.uri"))
	message := must(hex.DecodeString(vector("transfer.message")))
	fulfillment := ThresholdFulfillment(message, []ed25519.PrivateKey{key}, []ed25519.PublicKey{bob})
	equal(t, fulfillment, vector("either.fulfillment"))
}
