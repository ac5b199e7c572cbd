// The Go consumers for compacted.py: compacted sarama|sarama-v10|kafka-go|franz-go BOOTSTRAP TOPIC OFFSET
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func show(offset int64, key, value []byte, end int64) {
	if value == nil {
		value = []byte("null")
	}
	fmt.Printf("%d %s %s\n", offset, key, value)
	if offset+1 >= end && os.Getenv("FOLLOW") == "" {
		os.Exit(0)
	}
}

func main() {
	nodes, topic, start := os.Args[2:3], os.Args[3], must(strconv.ParseInt(os.Args[4], 10, 64))
	ctx := context.Background()
	switch os.Args[1] {
	case "sarama", "sarama-v10":
		config := sarama.NewConfig()
		if os.Args[1] == "sarama-v10" {
			config.Version = sarama.V2_1_0_0 // Fetch version 10
		}
		client := must(sarama.NewClient(nodes, config))
		end := must(client.GetOffset(topic, 0, sarama.OffsetNewest))
		for m := range must(must(sarama.NewConsumerFromClient(client)).ConsumePartition(topic, 0, start)).Messages() {
			show(m.Offset, m.Key, m.Value, end)
		}
	case "kafka-go":
		reader := kafka.NewReader(kafka.ReaderConfig{Brokers: nodes, Topic: topic})
		must(0, reader.SetOffset(start))
		for {
			m := must(reader.ReadMessage(ctx))
			show(m.Offset, m.Key, m.Value, m.HighWaterMark)
		}
	case "franz-go":
		places := map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(start)}}
		client := must(kgo.NewClient(kgo.SeedBrokers(nodes...), kgo.ConsumePartitions(places)))
		for {
			client.PollFetches(ctx).EachPartition(func(p kgo.FetchTopicPartition) {
				for _, m := range must(p.Records, p.Err) {
					show(m.Offset, m.Key, m.Value, p.HighWatermark)
				}
			})
		}
	}
	log.Fatal("the consumer stopped early")
}
