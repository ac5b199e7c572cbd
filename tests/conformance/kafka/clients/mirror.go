// Prints the committed records of topics with franz-go, as Mirror.java does: mirror COUNT BOOTSTRAP TOPIC…
// The client doesn't report the end of a partition. So this reads COUNT records, and then waits briefly for more.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func text(data []byte) string {
	if data == nil {
		return "null"
	}
	return string(data)
}

func main() {
	remaining, _ := strconv.Atoi(os.Args[1])
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(os.Args[2], ",")...), kgo.ConsumeTopics(os.Args[3:]...),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(50*time.Millisecond))
	if err != nil {
		log.Fatal(err)
	}
	out := bufio.NewWriter(os.Stdout)
	defer out.Flush()
	for {
		timeout := time.Minute
		if remaining <= 0 {
			timeout = 500 * time.Millisecond
		}
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		fetches := client.PollFetches(ctx)
		cancel()
		if err := fetches.Err(); errors.Is(err, context.DeadlineExceeded) {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			remaining--
			fmt.Fprintf(out, "%s %d %d %d %d %s %s", r.Topic, r.Partition, r.Offset, min(r.Attrs.TimestampType(), 1),
				r.Timestamp.UnixMilli(), text(r.Key), text(r.Value))
			for _, header := range r.Headers {
				fmt.Fprintf(out, " %s=%s", header.Key, text(header.Value))
			}
			fmt.Fprintln(out)
		})
	}
}
