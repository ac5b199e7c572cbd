// A group member for tests/conformance/rolling/member.ts, which describes the arguments and the output.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func must(err error) {
	if err != nil {
		log.Fatal(os.Args[2:], err)
	}
}

func reporter(event string) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(ctx context.Context, client *kgo.Client, topics map[string][]int32) {
		if event == "revoked" {
			// This callback replaces the default one, which commits. A failed commit only repeats records.
			_ = client.CommitUncommittedOffsets(ctx)
		}
		for _, partition := range topics["input"] {
			fmt.Println(event, partition, time.Now().UnixMicro())
		}
	}
}

func positionOf(record *kgo.Record) string {
	return fmt.Sprintf("%d/%d", record.Partition, record.Offset)
}

func printProcessed(record *kgo.Record) {
	fmt.Println("processed", positionOf(record))
}

func poll(running context.Context, client *kgo.Client) kgo.Fetches {
	fetches := client.PollFetches(running)
	// Kafka may change the generation when it converts a group back. The client loses its partitions, and rejoins.
	if errors.Is(fetches.Err(), kerr.IllegalGeneration) {
		fmt.Println("lost generation")
	} else if errors.Is(fetches.Err(), kerr.RebalanceInProgress) {
		// A conversion interrupts a waiting JoinGroup, also on Kafka. The client loses its partitions, and rejoins.
		fmt.Println("interrupted")
	} else if running.Err() == nil {
		must(fetches.Err())
	}
	return fetches
}

func consume(running context.Context, options []kgo.Opt) {
	client, err := kgo.NewClient(append(options, kgo.OnPartitionsAssigned(reporter("assigned")),
		kgo.OnPartitionsRevoked(reporter("revoked")), kgo.OnPartitionsLost(reporter("lost")))...)
	must(err)
	defer client.Close()
	for running.Err() == nil {
		poll(running, client).EachRecord(printProcessed)
	}
}

// A copier reports no partitions, because a session calls OnPartitionsRevoked at most once per transaction.
func copyRecords(running context.Context, options []kgo.Opt) {
	session, err := kgo.NewGroupTransactSession(options...)
	must(err)
	defer session.Close()
	for running.Err() == nil {
		fetches := poll(running, session.Client())
		var copies []*kgo.Record
		fetches.EachRecord(func(record *kgo.Record) { copies = append(copies, kgo.StringRecord(positionOf(record))) })
		must(session.Begin())
		produceErr := session.ProduceSync(context.Background(), copies...).FirstErr()
		isCommitted, err := session.End(context.Background(), produceErr == nil)
		// If the coordinator is down, the session aborts and rewinds. It reports this error on Kafka too.
		if !strings.HasPrefix(fmt.Sprint(err), "unable to commit transaction offsets: unable to dial") {
			must(err)
		}
		if isCommitted {
			fetches.EachRecord(printProcessed)
		} else {
			fmt.Println("aborted", produceErr, err)
		}
	}
}

func main() {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	group := os.Args[2]
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(os.Args[1], ",")...), kgo.ConsumerGroup(group), kgo.ConsumeTopics("input")}
	if os.Args[3] == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	} else if os.Args[4] == "eager" {
		options = append(options, kgo.Balancers(kgo.RangeBalancer()))
	}
	if os.Args[5] != "" {
		options = append(options, kgo.InstanceID(os.Args[5]))
	}
	if os.Args[6] == "" {
		consume(running, options)
	} else {
		copyRecords(running, append(options, kgo.TransactionalID(os.Args[6]), kgo.DefaultProduceTopic(group)))
	}
}
