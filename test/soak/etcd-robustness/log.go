package main

import (
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

type changes = []model.EtcdOperation

// history replaces etcd's write-ahead log, which the validators normally read. Acknowledged writes come from the
// callers, independently of any watch. Watch events supply only revoked leases and writes whose reply was lost.
type history struct {
	acknowledged, observed map[int64]changes
	// By key and value, which the traffic makes unique. Watch events have no lease.
	leaseOfPut map[model.PutOptions]int64
	revoked    map[int64]bool
	grants     []model.EtcdRequest
	// Compactions without a reply, which may have taken effect at any time.
	uncertain []model.EtcdRequest
}

func rebuildLog(reports []report.ClientReport) ([]model.EtcdRequest, error) {
	h := history{
		acknowledged: map[int64]changes{}, observed: map[int64]changes{},
		leaseOfPut: map[model.PutOptions]int64{}, revoked: map[int64]bool{},
	}
	for _, caller := range reports {
		for _, call := range caller.KeyValue {
			h.addCall(call.Input.(model.EtcdRequest), call.Output.(model.MaybeEtcdResponse))
		}
	}
	for _, caller := range reports {
		for _, watch := range caller.Watch {
			if watch.Request.Key == "" {
				h.addWatch(watch)
			}
		}
	}

	requests, leaseOfKey := h.grants, map[string]int64{}
	for revision := int64(2); revision <= slices.Max(slices.Collect(maps.Keys(h.acknowledged))); revision++ {
		written, isAcknowledged := h.acknowledged[revision]
		if !isAcknowledged {
			written = h.observed[revision]
		}
		if written == nil {
			return nil, fmt.Errorf("no client saw revision %d", revision)
		}
		request := model.EtcdRequest{Type: model.Txn, Txn: &model.TxnRequest{OperationsOnSuccess: written}}
		if lease := leaseOfKey[written[0].Delete.Key]; !isAcknowledged && h.revoked[lease] && emptied(lease, leaseOfKey, written) {
			request = model.EtcdRequest{Type: model.LeaseRevoke, LeaseRevoke: &model.LeaseRevokeRequest{LeaseID: lease}}
		}
		requests = append(requests, request)
		for _, change := range written {
			leaseOfKey[change.Put.Key+change.Delete.Key] = change.Put.LeaseID
		}
	}
	return append(requests, h.uncertain...), nil
}

// emptied tells whether the changes delete exactly the keys of the lease.
func emptied(lease int64, leaseOfKey map[string]int64, written changes) bool {
	keys := maps.Clone(leaseOfKey)
	maps.DeleteFunc(keys, func(_ string, other int64) bool { return other != lease })
	isOther := func(change model.EtcdOperation) bool { return keys[change.Delete.Key] != lease }
	return len(keys) == len(written) && !slices.ContainsFunc(written, isOther)
}

func (h *history) addCall(request model.EtcdRequest, response model.MaybeEtcdResponse) {
	switch {
	case request.Type == model.Compact && response.Error != "":
		h.uncertain = append(h.uncertain, request)
	case request.Type == model.LeaseGrant && response.Error == "":
		h.grants = append(h.grants, request)
	case request.Type == model.LeaseRevoke:
		h.revoked[request.LeaseRevoke.LeaseID] = true
	case request.Type == model.Txn && response.Txn == nil:
		for _, operation := range request.Txn.AllOperations() {
			h.leaseOfPut[model.PutOptions{Key: operation.Put.Key, Value: operation.Put.Value}] = operation.Put.LeaseID
		}
	case request.Type == model.Txn:
		branch := request.Txn.OperationsOnSuccess
		if response.Txn.Failure {
			branch = request.Txn.OperationsOnFailure
		}
		for at, operation := range branch {
			if operation.Type == model.PutOperation || response.Txn.Results[at].Deleted > 0 {
				h.acknowledged[response.Revision] = append(h.acknowledged[response.Revision], operation)
			}
		}
	}
}

func (h *history) addWatch(watch model.WatchOperation) {
	seen := map[int64]changes{}
	for _, response := range watch.Responses {
		for _, event := range response.Events {
			change := model.EtcdOperation{Type: event.Type}
			if event.Type == model.PutOperation {
				change.Put = model.PutOptions{Key: event.Key, Value: event.Value}
				change.Put.LeaseID = h.leaseOfPut[change.Put]
			} else {
				change.Delete.Key = event.Key
			}
			seen[event.Revision] = append(seen[event.Revision], change)
		}
	}
	maps.Copy(h.observed, seen)
}
