package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

type changes = []model.EtcdOperation

// history replaces etcd's write-ahead log, which the validators normally read. Acknowledged writes come from the
// callers, independently of any watch. Watch events supply only revoked leases and writes whose reply was lost.
type history struct {
	acknowledged, observed map[int64]changes
	// When a watch delivered each revision, which is after it took effect.
	seenAt map[int64]int64
	// By key and value, which the traffic makes unique. Watch events have no lease.
	leaseOfPut map[model.PutOptions]int64
	revoked    map[int64]bool
	grants     []model.EtcdRequest
	// Compactions without a reply, which may have taken effect at any time.
	uncertain []model.EtcdRequest
}

func historyOf(reports []report.ClientReport) history {
	h := history{
		acknowledged: map[int64]changes{}, observed: map[int64]changes{}, seenAt: map[int64]int64{},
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
	return h
}

func (h *history) changesAt(revision int64) changes {
	if written, isAcknowledged := h.acknowledged[revision]; isAcknowledged {
		return written
	}
	return h.observed[revision]
}

func (h *history) lastRevision() int64 {
	return slices.Max(slices.Collect(maps.Keys(h.acknowledged)))
}

func (h *history) log() ([]model.EtcdRequest, error) {
	requests, leaseOfKey := h.grants, map[string]int64{}
	for revision, last := int64(2), h.lastRevision(); revision <= last; revision++ {
		written, isAcknowledged := h.changesAt(revision), h.acknowledged[revision] != nil
		if written == nil {
			return nil, fmt.Errorf("no client saw revision %d", revision)
		}
		request := model.EtcdRequest{Type: model.Txn, Txn: &model.TxnRequest{OperationsOnSuccess: written}}
		lease := leaseOfKey[written[0].Delete.Key]
		if !isAcknowledged && h.revoked[lease] && emptied(lease, leaseOfKey, written) && !h.usedAfter(lease, revision) {
			request = model.EtcdRequest{Type: model.LeaseRevoke, LeaseRevoke: &model.LeaseRevokeRequest{LeaseID: lease}}
		}
		requests = append(requests, request)
		for _, change := range written {
			leaseOfKey[change.Put.Key+change.Delete.Key] = change.Put.LeaseID
		}
	}
	return append(requests, h.uncertain...), nil
}

// usedAfter tells a revocation from the deletion of a lease's only key, which looks the same to a watch.
func (h *history) usedAfter(lease, revision int64) bool {
	uses := func(change model.EtcdOperation) bool { return change.Put.LeaseID == lease }
	for later, last := revision+1, h.lastRevision(); later <= last; later++ {
		if slices.ContainsFunc(h.changesAt(later), uses) {
			return true
		}
	}
	return false
}

// withDeletesSettled gives each unanswered conditional delete its outcome, which the validator derives only for puts.
// An open delete may take effect at any later time, so a few of them make the search for a legal order too long.
func (h *history) withDeletesSettled(reports []report.ClientReport) []report.ClientReport {
	type version struct {
		key      string
		revision int64
	}
	deletedAt, latest := map[version]int64{}, map[string]int64{}
	for revision, last := int64(2), h.lastRevision(); revision <= last; revision++ {
		for _, change := range h.changesAt(revision) {
			key := change.Put.Key + change.Delete.Key
			if h.acknowledged[revision] == nil && change.Type == model.DeleteOperation {
				deletedAt[version{key, latest[key]}] = revision
			}
			latest[key] = revision
		}
	}
	targetOf := func(call porcupine.Operation) (version, bool) {
		txn := call.Input.(model.EtcdRequest).Txn
		if txn == nil || call.Output.(model.MaybeEtcdResponse).Error == "" || len(txn.Conditions) != 1 {
			return version{}, false
		}
		isDelete := len(txn.OperationsOnSuccess) == 1 && txn.OperationsOnSuccess[0].Type == model.DeleteOperation
		return version{txn.Conditions[0].Key, txn.Conditions[0].ExpectedRevision}, isDelete && txn.Conditions[0].ExpectedRevision > 0
	}
	// Of several calls for one version, the earliest can take effect whenever a later one can.
	firstCall := map[version]int64{}
	for _, caller := range reports {
		for _, call := range caller.KeyValue {
			if target, isOpen := targetOf(call); isOpen && (firstCall[target] == 0 || call.Call < firstCall[target]) {
				firstCall[target] = call.Call
			}
		}
	}
	settled := slices.Clone(reports)
	for at, caller := range reports {
		settled[at].KeyValue = nil
		for _, call := range caller.KeyValue {
			if target, isOpen := targetOf(call); isOpen {
				revision := deletedAt[target]
				if revision == 0 || call.Call != firstCall[target] {
					continue
				}
				call.Output = model.MaybeEtcdResponse{Persisted: true, PersistedRevision: revision}
				call.Return = h.seenAt[revision]
			}
			settled[at].KeyValue = append(settled[at].KeyValue, call)
		}
	}
	return settled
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
			h.seenAt[event.Revision] = response.Time.Nanoseconds()
		}
	}
	maps.Copy(h.observed, seen)
}
