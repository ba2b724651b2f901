// Sends the traffic of etcd's robustness framework to an empty cluster until standard input is closed, and prints the
// verdicts of its validators as JSON.
//
// Usage: robustness TRAFFIC ENDPOINT...
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

var traffics = map[string]traffic.Traffic{
	"put-delete-lease":         traffic.EtcdPutDeleteLease,
	"kubernetes":               traffic.Kubernetes,
	"kubernetes-create-delete": traffic.KubernetesCreateDelete,
}

type verdict struct {
	Linearization string `json:"linearization"`
	Watch         string `json:"watch"`
	Serializable  string `json:"serializable"`
	Succeeded     int    `json:"succeeded"`
	Failed        int    `json:"failed"`
	Events        int    `json:"events"`
}

func main() {
	if len(os.Args) < 3 || traffics[os.Args[1]] == nil {
		log.Fatal("usage: robustness TRAFFIC ENDPOINT...")
	}
	// With the default of 200 ms, a busy machine leaves too many outcomes open for the search for a legal order.
	traffic.RequestTimeout = time.Second
	chosen, start := traffics[os.Args[1]], time.Now()
	logger := must(zap.NewDevelopment(zap.AddStacktrace(zap.FatalLevel)))
	reports := record(logger, chosen, os.Args[2:], start)

	config := validate.Config{ExpectRevisionUnique: chosen.ExpectUniqueRevision()}
	history := historyOf(reports)
	validated := history.withDeletesSettled(reports)
	// A search usually takes seconds. One that does not end grows by several GB a minute.
	result := validate.ValidateAndReturnVisualize(logger, config, validated, must(history.log()), time.Minute)
	check(result.Assumptions.Error())
	if result.Linearization.Status == validate.Failure {
		explain(result.Linearization, validated)
	}
	calls := traffic.CalculateStats(reports, 0, time.Since(start))
	check(json.NewEncoder(os.Stdout).Encode(verdict{
		Linearization: result.Linearization.String(),
		Watch:         result.Watch.String(),
		Serializable:  result.Serializable.String(),
		Succeeded:     calls.Successes,
		Failed:        calls.Failures,
		Events:        traffic.CalculateWatchStats(reports, 0, time.Since(start)).Events,
	}))
}

func record(logger *zap.Logger, chosen traffic.Traffic, endpoints []string, start time.Time) []report.ClientReport {
	ctx, ids := context.Background(), identity.NewIDProvider()
	callers, observers := client.NewSet(ids, start), client.NewSet(ids, start)
	check(traffic.CheckEmptyDatabaseAtStart(ctx, logger, endpoints, callers))

	lastRevision, observed := make(chan int64, 1), make(chan error)
	go func() {
		observed <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg: logger, Endpoints: endpoints, MaxRevisionChan: lastRevision, ClientSet: observers,
		})
	}()

	var running sync.WaitGroup
	finish, load := make(chan struct{}), traffic.KeyValueMedium
	limiter := rate.NewLimiter(rate.Limit(load.MaximalQPS), int(load.MaximalQPS))
	keys, objects := traffic.NewKeyStore(10, "key"), traffic.NewKubernetesStorage()
	calls := traffic.RunTrafficLoopParam{
		Finish: finish, QPSLimiter: limiter, KeyStore: keys, Storage: objects, IDs: ids,
		LeaseIDStorage:                     identity.NewLeaseIDStorage(),
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(load.MaxNonUniqueRequestConcurrency),
	}
	watches := traffic.RunWatchLoopParam{
		Finish: finish, QPSLimiter: limiter, KeyStore: keys, Storage: objects, Logger: logger, Config: traffic.WatchDefault,
	}
	compactions := traffic.RunCompactLoopParam{Finish: finish, Period: traffic.CompactionDefault.Period}
	check(errors.Join(
		traffic.SimulateKeyValueTraffic(ctx, &running, &load, endpoints, callers, chosen, calls),
		traffic.SimulateWatchTraffic(ctx, &running, &traffic.WatchDefault, endpoints, callers, chosen, watches),
		traffic.SimulateCompactionTraffic(ctx, &running, &traffic.CompactionDefault, endpoints, callers, chosen, compactions),
	))
	fmt.Println("running")
	must(io.Copy(io.Discard, os.Stdin))
	close(finish)
	running.Wait()

	// The validators need a history that ends with an acknowledged write.
	lastRevision <- must(must(callers.NewClient(endpoints)).Put(ctx, "end", "end")).Header.Revision
	check(<-observed)
	return slices.Concat(callers.Reports(), observers.Reports())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
