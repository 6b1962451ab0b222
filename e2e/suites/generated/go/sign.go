// Package generated signs transactions by docs/reference/signing.md alone, with the standard library.
package generated

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/sha3"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// Object is a JSON object. Its values are nil, bool, int, float64, string, []any and Object.
type Object = map[string]any

// Spent names an output of an earlier transaction.
type Spent struct {
	Transaction string
	Index       int
}

// Create returns the body of a transaction that creates an asset.
func Create(issuer ed25519.PublicKey, data, metadata any, outputs ...any) Object {
	return body("CREATE", Object{"data": data}, metadata, []any{input(issuer, nil)}, outputs)
}

// Transfer returns the body of a transaction that spends outputs of one payer.
func Transfer(payer ed25519.PublicKey, asset string, spent []Spent, metadata any, outputs ...any) Object {
	var inputs []any
	for _, it := range spent {
		inputs = append(inputs, input(payer, Object{"transaction_id": it.Transaction, "output_index": it.Index}))
	}
	return body("TRANSFER", Object{"id": asset}, metadata, inputs, outputs)
}

// Output gives shares to one owner.
func Output(owner ed25519.PublicKey, amount int) Object {
	details := Object{"type": "ed25519-sha-256", "public_key": Base58(owner)}
	uri := "ni:///sha-256;" + base64url(fingerprint(owner)) + "?fpt=ed25519-sha-256&cost=131072"
	return Object{
		"amount":      strconv.Itoa(amount),
		"public_keys": []any{Base58(owner)},
		"condition":   Object{"details": details, "uri": uri},
	}
}

// Idempotency returns the term with which the ledger commits one payment for this payer and text.
func Idempotency(payer ed25519.PublicKey, text string) Object {
	hash := sha256.Sum256([]byte(text))
	return Object{"payer": Base58(payer), "key": hex.EncodeToString(hash[:])}
}

// Sign puts the fulfillments and the id into a body, and returns the text to send.
func Sign(transaction Object, key ed25519.PrivateKey) []byte {
	unsigned := Canonical(transaction)
	for _, it := range transaction["inputs"].([]any) {
		input := it.(Object)
		text := unsigned
		if spent, ok := input["fulfills"].(Object); ok {
			text += fmt.Sprintf("%s%d", spent["transaction_id"], spent["output_index"])
		}
		message := sha3.Sum256([]byte(text))
		input["fulfillment"] = base64url(fulfillment(key, message[:]))
	}
	id := sha3.Sum256([]byte(Canonical(transaction)))
	transaction["id"] = hex.EncodeToString(id[:])
	return []byte(Canonical(transaction))
}

// ThresholdURI returns the URI of the condition that `threshold` of the owners sign.
func ThresholdURI(threshold int, owners ...ed25519.PublicKey) string {
	hash := sha256.Sum256(der(0x30, der(0x80, []byte{byte(threshold)}), conditions(owners)))
	cost := 131072*threshold + 1024*len(owners)
	return fmt.Sprintf("ni:///sha-256;%s?fpt=threshold-sha-256&cost=%d&subtypes=ed25519-sha-256", base64url(hash[:]), cost)
}

// ThresholdFulfillment signs a message with as many keys as the threshold demands.
func ThresholdFulfillment(message []byte, signers []ed25519.PrivateKey, others []ed25519.PublicKey) string {
	var signed [][]byte
	for _, key := range signers {
		signed = append(signed, fulfillment(key, message))
	}
	slices.SortFunc(signed, bytes.Compare)
	return base64url(der(0xA2, der(0xA0, signed...), conditions(others)))
}

// Canonical returns the text of a value from which hashes are computed.
func Canonical(value any) string {
	var parts []string
	switch value := value.(type) {
	case nil:
		return "null"
	case string:
		return quoted(value)
	case []any:
		for _, element := range value {
			parts = append(parts, Canonical(element))
		}
		return "[" + strings.Join(parts, ",") + "]"
	case Object:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			parts = append(parts, quoted(name)+":"+Canonical(value[name]))
		}
		return "{" + strings.Join(parts, ",") + "}"
	default:
		return fmt.Sprint(value)
	}
}

// Base58 encodes a public key.
func Base58(key []byte) string {
	const alphabet = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
	text := ""
	digit := new(big.Int)
	for number := new(big.Int).SetBytes(key); number.Sign() > 0; {
		number.DivMod(number, big.NewInt(58), digit)
		text = string(alphabet[digit.Int64()]) + text
	}
	zeros := len(key) - len(bytes.TrimLeft(key, "\x00"))
	return strings.Repeat("1", zeros) + text
}

func body(operation string, asset Object, metadata any, inputs, outputs []any) Object {
	return Object{
		"version":   "2.0",
		"operation": operation,
		"id":        nil,
		"asset":     asset,
		"metadata":  metadata,
		"inputs":    inputs,
		"outputs":   outputs,
	}
}

func input(owner ed25519.PublicKey, fulfills any) Object {
	return Object{"owners_before": []any{Base58(owner)}, "fulfills": fulfills, "fulfillment": nil}
}

func quoted(text string) string {
	written := `"`
	for _, letter := range text {
		if at := strings.IndexRune("\"\\\b\f\n\r\t", letter); at >= 0 {
			written += `\` + string(`"\bfnrt`[at])
		} else if letter < 0x20 {
			written += fmt.Sprintf(`\u%04X`, letter)
		} else {
			written += string(letter)
		}
	}
	return written + `"`
}

func fingerprint(owner ed25519.PublicKey) []byte {
	hash := sha256.Sum256(der(0x30, der(0x80, owner)))
	return hash[:]
}

func fulfillment(key ed25519.PrivateKey, message []byte) []byte {
	return der(0xA4, der(0x80, key.Public().(ed25519.PublicKey)), der(0x81, ed25519.Sign(key, message)))
}

func conditions(owners []ed25519.PublicKey) []byte {
	var set [][]byte
	for _, owner := range owners {
		set = append(set, der(0xA4, der(0x80, fingerprint(owner)), der(0x81, []byte{2, 0, 0})))
	}
	slices.SortFunc(set, bytes.Compare)
	return der(0xA1, set...)
}

func der(tag byte, parts ...[]byte) []byte {
	contents := slices.Concat(parts...)
	size := len(contents)
	switch {
	case size < 128:
		return append([]byte{tag, byte(size)}, contents...)
	case size < 256:
		return append([]byte{tag, 0x81, byte(size)}, contents...)
	default:
		return append([]byte{tag, 0x82, byte(size >> 8), byte(size)}, contents...)
	}
}

func base64url(data []byte) string {
	return base64.RawURLEncoding.EncodeToString(data)
}
