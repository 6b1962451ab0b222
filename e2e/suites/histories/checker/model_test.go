package main

import (
	"testing"

	"github.com/anishathalye/porcupine"
)

func TestTheModelAcceptsOnlyLinearizableHistories(t *testing.T) {
	done, conflict := Fields{}, Fields{"conflict": 1}
	read := func(name string, value int64) Operation {
		return Operation{Name: "read", Output: Fields{name: value}}
	}
	update := func(revision, value int64, output Fields) Operation {
		return Operation{Name: "update", Input: Fields{"revision": revision, "value": value}, Output: output}
	}
	pay := func(output Fields) Operation {
		return Operation{Name: "transfer", Input: Fields{"ann": -3, "bob": 3}, Output: output}
	}
	// Each operation returns before the next is called.
	cases := []struct {
		name           string
		isLinearizable bool
		operations     []Operation
	}{
		{"a read sees a write", true, []Operation{pay(done), read("bob", 3)}},
		{"a stale read", false, []Operation{pay(done), read("bob", 0)}},
		{"a double payment", false, []Operation{pay(done), read("bob", 6)}},
		{"an overdraft", false, []Operation{pay(done), pay(done), pay(done)}},
		{"a conflict", true, []Operation{update(1, 5, done), update(1, 6, conflict), read("value", 5)}},
		{"a lost update", false, []Operation{update(1, 5, done), update(1, 6, done)}},
		{"a false conflict", false, []Operation{update(1, 5, conflict)}},
		{"an unknown write takes effect late", true, []Operation{pay(nil), read("bob", 0), read("bob", 3)}},
		{"an unknown write never takes effect", true, []Operation{update(1, 5, done), update(1, 6, nil), read("value", 5)}},
		{"an unknown write is taken back", false, []Operation{pay(nil), read("bob", 3), read("bob", 0)}},
		{"an unknown write is seen before its call", false, []Operation{read("bob", 3), pay(nil)}},
		{"a closed key has paid nothing", true, []Operation{pay(Fields{"closed": 1}), read("bob", 0)}},
		{"a closed key has paid", false, []Operation{pay(Fields{"closed": 1}), read("bob", 3)}},
	}
	for _, example := range cases {
		creation := Operation{Name: "create", Input: Fields{"revision": 1, "ann": 7}, Output: done}
		history := append([]Operation{creation}, example.operations...)
		for at := range history {
			history[at].Call, history[at].Return = int64(2*at), int64(2*at+1)
		}
		if porcupine.CheckOperations(model, intervals(history)) != example.isLinearizable {
			t.Errorf("%s: linearizable should be %t", example.name, example.isLinearizable)
		}
	}
}

func TestAKeyIsEitherPaidOnceOrClosed(t *testing.T) {
	closed, first, second := Fields{"closed": 1}, Fields{"transaction": 1}, Fields{"transaction": 2}
	pay := func(output Fields) Operation { return Operation{Name: "pay", Output: output} }
	closing := func(output Fields) Operation { return Operation{Name: "close", Output: output} }
	// Each operation returns before the next is called.
	cases := []struct {
		name           string
		isLinearizable bool
		operations     []Operation
	}{
		{"a closing stops an unknown payment", true, []Operation{pay(nil), closing(closed), pay(closed)}},
		{"a closing finds an unknown payment", true, []Operation{pay(nil), closing(first), pay(first)}},
		{"a closed key is paid", false, []Operation{pay(nil), closing(closed), pay(first)}},
		{"a paid key is closed", false, []Operation{pay(first), closing(closed)}},
		{"a closing gives another payment", false, []Operation{pay(first), closing(second)}},
		{"a closing invents a payment", false, []Operation{closing(first), pay(first)}},
		{"a key is closed without a closing", false, []Operation{pay(closed)}},
	}
	for _, example := range cases {
		for at := range example.operations {
			example.operations[at].Call, example.operations[at].Return = int64(2*at), int64(2*at+1)
		}
		if porcupine.CheckOperations(model, intervals(example.operations)) != example.isLinearizable {
			t.Errorf("%s: linearizable should be %t", example.name, example.isLinearizable)
		}
	}
}
