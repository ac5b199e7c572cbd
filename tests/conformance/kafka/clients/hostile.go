// The Go drivers of the hostile suite. hostile/history.ts describes their roles and their output.
// hostile franz-go|kafka-go|sarama BOOTSTRAP produce|consume [OFFSET]
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	messagesPerProducer = 24
	loops               = 4
	sendInterval        = 10 * time.Millisecond
	refresh             = 100 * time.Millisecond
)

var (
	nodes  = strings.Split(os.Args[2], ",")
	topics = []string{"orders-0", "orders-1", "orders-2"}
	ctx    = context.Background()
)

// A producer sends asynchronously, and calls report for each message.
type producer struct {
	send  func(topic string, value string)
	close func()
}

type library struct {
	open    func(report reporter, isIdempotent bool) producer
	consume func(offset int64)
}

type reporter func(value []byte, topic string, offset int64, err error)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func deliver(topic string, offset int64, value []byte) {
	os.Stdin.Read(make([]byte, 1))
	fmt.Printf("consumed %s %d %s\n", topic, offset, value)
}

func franzClient(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(nodes...), kgo.MetadataMinAge(refresh), kgo.MetadataMaxAge(refresh))...))
}

func franzOpen(report reporter, _ bool) producer {
	client := franzClient()
	return producer{func(topic string, value string) {
		client.Produce(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}, func(r *kgo.Record, err error) {
			report(r.Value, topic, r.Offset, err)
		})
	}, client.Close}
}

func franzConsume(offset int64) {
	places := map[string]map[int32]kgo.Offset{}
	for _, topic := range topics {
		places[topic] = map[int32]kgo.Offset{0: kgo.NewOffset().At(offset)}
	}
	client := franzClient(kgo.ConsumePartitions(places), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	for {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { fmt.Println("error", err) })
		fetches.EachRecord(func(r *kgo.Record) { deliver(r.Topic, r.Offset, r.Value) })
	}
}

// kafka-go has no idempotent producer. MetadataTTL keeps its default, because it is also the timeout of the request.
func kafkaGoOpen(report reporter, _ bool) producer {
	transport := &kafka.Transport{}
	writer := &kafka.Writer{
		Addr: kafka.TCP(nodes...), Transport: transport, RequiredAcks: kafka.RequireAll, Async: true, BatchTimeout: sendInterval,
		Completion: func(messages []kafka.Message, err error) {
			for _, m := range messages {
				report(m.Value, m.Topic, m.Offset, err)
			}
		},
	}
	return producer{func(topic string, value string) {
		if err := writer.WriteMessages(ctx, kafka.Message{Value: []byte(value), Topic: topic}); err != nil {
			report([]byte(value), topic, -1, err)
		}
	}, func() { writer.Close(); transport.CloseIdleConnections() }}
}

// A reader requests metadata only when it connects.
func kafkaGoConsume(offset int64) {
	for _, topic := range topics {
		reader := kafka.NewReader(kafka.ReaderConfig{Brokers: nodes, Topic: topic, OffsetOutOfRangeError: true})
		must(0, reader.SetOffset(offset))
		go func() {
			for {
				if m, err := reader.ReadMessage(ctx); err != nil {
					fmt.Println("error", err)
				} else {
					deliver(topic, m.Offset, m.Value)
				}
			}
		}()
	}
}

func saramaConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.Metadata.RefreshFrequency = refresh
	config.Consumer.Return.Errors, config.Producer.Return.Successes = true, true
	return config
}

func saramaOpen(report reporter, isIdempotent bool) producer {
	config := saramaConfig()
	if isIdempotent {
		// Sarama's idempotence requires one request in flight per connection.
		config.Producer.Idempotent, config.Producer.RequiredAcks, config.Net.MaxOpenRequests = true, sarama.WaitForAll, 1
	}
	async, err := sarama.NewAsyncProducer(nodes, config)
	for ; err != nil; async, err = sarama.NewAsyncProducer(nodes, config) {
		fmt.Println("error", err)
		time.Sleep(refresh)
	}
	go func() {
		for m := range async.Successes() {
			report(must(m.Value.Encode()), m.Topic, m.Offset, nil)
		}
	}()
	go func() {
		for failure := range async.Errors() {
			report(must(failure.Msg.Value.Encode()), failure.Msg.Topic, -1, failure.Err)
		}
	}()
	return producer{func(topic string, value string) {
		async.Input() <- &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)}
	}, async.AsyncClose}
}

func saramaConsume(offset int64) {
	consumer := must(sarama.NewConsumer(nodes, saramaConfig()))
	for _, topic := range topics {
		stream := must(consumer.ConsumePartition(topic, 0, offset))
		go func() {
			for err := range stream.Errors() {
				fmt.Println("error", err)
			}
		}()
		go func() {
			for m := range stream.Messages() {
				deliver(topic, m.Offset, m.Value)
			}
			log.Fatal("the consumer stopped")
		}()
	}
}

func produce(client library, name string, isIdempotent bool) {
	if isIdempotent {
		fmt.Println("opened", name, "idempotent")
	} else {
		fmt.Println("opened", name, "plain")
	}
	var pending sync.WaitGroup
	producer := client.open(func(value []byte, topic string, offset int64, err error) {
		if err != nil {
			fmt.Printf("failed %s %v\n", value, err)
		} else {
			fmt.Printf("acked %s %s %d\n", value, topic, offset)
		}
		pending.Done()
	}, isIdempotent)
	for n := range messagesPerProducer {
		pending.Add(1)
		producer.send(topics[n%len(topics)], fmt.Sprintf("%s:%d", name, n))
		// Until the producer is connected, it would collect all messages in one batch per topic.
		if n == 0 {
			pending.Wait()
		}
		time.Sleep(sendInterval)
	}
	pending.Wait()
	producer.close()
	fmt.Println("closed", name)
}

func main() {
	client := map[string]library{
		"franz-go": {franzOpen, franzConsume},
		"kafka-go": {kafkaGoOpen, kafkaGoConsume},
		"sarama":   {saramaOpen, saramaConsume},
	}[os.Args[1]]
	if os.Args[3] == "consume" {
		client.consume(must(strconv.ParseInt(os.Args[4], 10, 64)))
	} else {
		for loop := range loops {
			// Only franz-go is idempotent by default.
			isIdempotent := os.Args[1] == "franz-go" || (os.Args[1] == "sarama" && loop%2 == 0)
			go func() {
				for number := 0; ; number++ {
					produce(client, fmt.Sprintf("%d-%d", loop, number), isIdempotent)
				}
			}()
		}
	}
	select {}
}
