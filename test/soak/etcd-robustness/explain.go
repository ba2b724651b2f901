package main

import (
	"cmp"
	"log"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
)

const callsShown = 12

// explain logs the end of the longest legal order, and the earliest answered calls that it lacks.
func explain(result validate.LinearizationResult, reports []report.ClientReport) {
	orders := slices.Concat(result.Info.PartialLinearizationsOperations()...)
	if len(orders) == 0 {
		return
	}
	longest := slices.MaxFunc(orders, func(a, b []porcupine.Operation) int { return len(a) - len(b) })
	var missing []porcupine.Operation
	for _, caller := range reports {
		for _, call := range caller.KeyValue {
			isSame := func(other porcupine.Operation) bool { return other.Call == call.Call }
			if call.Output.(model.MaybeEtcdResponse).Error == "" && !slices.ContainsFunc(longest, isSame) {
				missing = append(missing, call)
			}
		}
	}
	slices.SortFunc(missing, func(a, b porcupine.Operation) int { return cmp.Compare(a.Return, b.Return) })
	show := func(label string, calls []porcupine.Operation) {
		for _, call := range calls {
			text := result.Model.DescribeOperation(call.Input, call.Output)
			log.Printf("%s: client %d, %d to %d µs: %s", label, call.ClientId, call.Call/1000, call.Return/1000, text)
		}
	}
	show("legal", longest[max(0, len(longest)-callsShown):])
	show("next", missing[:min(len(missing), callsShown)])
}
