// The Go drivers of the tokens suite. tokens/history.ts describes their arguments and their output.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl"
	"github.com/segmentio/kafka-go/sasl/plain"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

const (
	sendInterval = 200 * time.Millisecond
	partitions   = 3
)

var (
	name  = os.Args[1]
	nodes = strings.Split(os.Args[2], ",")
	ctx   = context.Background()
)

// A sender waits for the acknowledgement of one message.
type sender func(partition int32, value []byte) error

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func readToken() string { return string(must(os.ReadFile(os.Args[3]))) }

func report(kind string, value []byte, err error) {
	if err != nil {
		fmt.Printf("error %q\n", err)
		time.Sleep(sendInterval)
	} else {
		fmt.Printf("%s %s\n", kind, value)
	}
}

func startFranz() sender {
	mechanism := oauth.Oauth(func(context.Context) (oauth.Auth, error) { return oauth.Auth{Token: readToken()}, nil })
	client := must(kgo.NewClient(kgo.SeedBrokers(nodes...), kgo.SASL(mechanism),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumerGroup(name), kgo.ConsumeTopics(name)))
	go func() {
		for {
			fetches := client.PollFetches(ctx)
			fetches.EachError(func(_ string, _ int32, err error) { report("consumed", nil, err) })
			fetches.EachRecord(func(r *kgo.Record) { report("consumed", r.Value, nil) })
		}
	}()
	return func(partition int32, value []byte) error {
		return client.ProduceSync(ctx, &kgo.Record{Topic: name, Partition: partition, Value: value}).FirstErr()
	}
}

// kafka-go has no OAUTHBEARER, so each connection sends the current token as its password.
type plainToken struct{ plain.Mechanism }

func (plainToken) Start(ctx context.Context) (sasl.StateMachine, []byte, error) {
	return plain.Mechanism{Username: "@token", Password: readToken()}.Start(ctx)
}

func startKafkaGo() sender {
	dialer := &kafka.Dialer{SASLMechanism: plainToken{}}
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: nodes, Topic: name, GroupID: name, Dialer: dialer})
	go func() {
		for {
			// ReadMessage would drop a message whose commit fails on an expired connection.
			m, err := reader.FetchMessage(ctx)
			report("consumed", m.Value, err)
		}
	}()
	writer := &kafka.Writer{
		Addr: kafka.TCP(nodes...), Topic: name, Transport: &kafka.Transport{SASL: plainToken{}}, RequiredAcks: kafka.RequireAll,
		BatchSize: 1, Balancer: kafka.BalancerFunc(func(m kafka.Message, _ ...int) int { return m.Partition }),
	}
	return func(partition int32, value []byte) error {
		return writer.WriteMessages(ctx, kafka.Message{Partition: int(partition), Value: value})
	}
}

type saramaTokens struct{}

func (saramaTokens) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: readToken()}, nil
}

func startSarama() sender {
	config := sarama.NewConfig()
	config.Net.SASL.Enable, config.Net.SASL.Mechanism, config.Net.SASL.TokenProvider = true, sarama.SASLTypeOAuth, saramaTokens{}
	config.Consumer.Return.Errors, config.Producer.Return.Successes = true, true
	config.Producer.RequiredAcks, config.Producer.Partitioner = sarama.WaitForAll, sarama.NewManualPartitioner
	consumer, producer := must(sarama.NewConsumer(nodes, config)), must(sarama.NewSyncProducer(nodes, config))
	for partition := range int32(partitions) {
		stream := must(consumer.ConsumePartition(name, partition, sarama.OffsetOldest))
		go func() {
			for err := range stream.Errors() {
				report("consumed", nil, err)
			}
		}()
		go func() {
			for m := range stream.Messages() {
				report("consumed", m.Value, nil)
			}
		}()
	}
	return func(partition int32, value []byte) error {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: name, Partition: partition, Value: sarama.ByteEncoder(value)})
		return err
	}
}

func main() {
	send := map[string]func() sender{"franz-go": startFranz, "kafka-go": startKafkaGo, "sarama": startSarama}[name]()
	for partition := int32(0); ; partition = (partition + 1) % partitions {
		value := fmt.Appendf(nil, "%d:%d", partition, time.Now().UnixMilli())
		report("acked", value, send(partition, value))
		time.Sleep(sendInterval)
	}
}
