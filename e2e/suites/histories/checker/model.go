package main

import (
	"fmt"
	"maps"
	"math"

	"github.com/anishathalye/porcupine"
)

// Fields are named numbers: the state of an object, and the input and output of an operation.
type Fields map[string]int64

// Operation is one line of a history.
type Operation struct {
	Client int
	// Object names a record, an asset or an idempotency key. Each is checked alone, because linearizability is local.
	Object string
	Name   string
	Route  string
	Input  Fields
	// Output is nil if the outcome is unknown. The operation then takes effect at any time after its call, or never.
	Output Fields
	// Call and Return are nanoseconds of one monotonic clock.
	Call, Return int64
}

// A step returns whether an operation can have its output in a state, and the next state. It changes no map.
type step func(state Fields, operation Operation) (bool, Fields)

// steps has the meaning of each operation.
var steps = map[string]step{
	"create": func(state Fields, operation Operation) (bool, Fields) {
		return state == nil, operation.Input
	},
	// The output has some fields of the state.
	"read": func(state Fields, operation Operation) (bool, Fields) {
		for name, value := range operation.Output {
			if state[name] != value {
				return false, nil
			}
		}
		return true, state
	},
	// Compare and set. The input has the revision that is replaced, and the new value.
	"update": func(state Fields, operation Operation) (bool, Fields) {
		isLatest := state["revision"] == operation.Input["revision"]
		if operation.Output["conflict"] == 1 {
			return !isLatest, state
		}
		return isLatest, Fields{"revision": state["revision"] + 1, "value": operation.Input["value"]}
	},
	// An attempt of the payment of a key. The output has its transaction, or says that the key is closed. An attempt
	// without an outcome may have paid, and the next output then names the transaction.
	"pay": func(state Fields, operation Operation) (bool, Fields) {
		if state == nil && operation.Output["closed"] == 1 {
			return false, nil
		}
		if state == nil {
			state = paidByUnknown
		}
		return agree(state, operation.Output)
	},
	// It closes an unused key. The output is as that of a payment.
	"close": func(state Fields, operation Operation) (bool, Fields) {
		if state == nil {
			state = Fields{"closed": 1}
		}
		return agree(state, operation.Output)
	},
	// The input has the change of each balance. A payment whose key was closed changes nothing.
	"transfer": func(state Fields, operation Operation) (bool, Fields) {
		if operation.Output["closed"] == 1 {
			return true, state
		}
		next := Fields{}
		maps.Copy(next, state)
		for account, change := range operation.Input {
			next[account] += change
			if next[account] < 0 {
				return false, nil
			}
		}
		return true, next
	},
}

// paidByUnknown is the state of a key that is paid by a transaction which no output has named yet.
var paidByUnknown = Fields{"paid": 1}

// agree returns whether a used key can give an output, and its state after that.
func agree(state, output Fields) (bool, Fields) {
	if output == nil {
		return true, state
	}
	if maps.Equal(state, paidByUnknown) {
		return output["closed"] == 0, output
	}
	return maps.Equal(state, output), state
}

// end follows all answers of an object. An operation with an unknown outcome that comes after it never took effect.
const end = "end"

type modelState struct {
	fields   Fields
	hasEnded bool
}

var model = porcupine.Model{
	Init: func() any { return modelState{} },
	Step: func(before, input, _ any) (bool, any) {
		state, operation := before.(modelState), input.(Operation)
		if state.hasEnded || operation.Name == end {
			return true, modelState{hasEnded: true}
		}
		isPossible, fields := steps[operation.Name](state.fields, operation)
		return isPossible, modelState{fields: fields}
	},
	Equal: func(one, other any) bool {
		first, second := one.(modelState), other.(modelState)
		return first.hasEnded == second.hasEnded && maps.Equal(first.fields, second.fields)
	},
	DescribeOperation: func(input, _ any) string {
		operation := input.(Operation)
		return fmt.Sprintf("%s by %s: %v → %v", operation.Name, operation.Route, operation.Input, operation.Output)
	},
}

// intervals converts the operations of one object, and adds its end.
func intervals(operations []Operation) []porcupine.Operation {
	var converted []porcupine.Operation
	var last int64
	for _, operation := range operations {
		returned := operation.Return
		if operation.Output == nil {
			returned = math.MaxInt64
		}
		converted = append(converted, porcupine.Operation{
			ClientId: operation.Client, Input: operation, Call: operation.Call, Return: returned,
		})
		last = max(last, operation.Call, operation.Return)
	}
	return append(converted, porcupine.Operation{Input: Operation{Name: end}, Call: last + 1, Return: last + 2})
}
