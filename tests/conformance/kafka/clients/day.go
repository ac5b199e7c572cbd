// The Go drivers of the ordinary day. tests/soak/day/application.ts describes the arguments and the output.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	kafkaplain "github.com/segmentio/kafka-go/sasl/plain"
	"github.com/twmb/franz-go/pkg/kgo"
	franzplain "github.com/twmb/franz-go/pkg/sasl/plain"
)

const pendingMessagesMax = 10000

var (
	name, role = os.Args[1], os.Args[2]
	nodes      = strings.Split(os.Args[3], ",")
	password   = os.Args[5]
	topics     = os.Args[6:]
	ctx        = context.Background()
	input      = make(chan kafka.Message, pendingMessagesMax)
	login      = kafkaplain.Mechanism{Username: name, Password: password}
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal("fatal error: ", err)
	}
	return value
}

func tlsConfig() *tls.Config {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(must(os.ReadFile(os.Args[4])))
	return &tls.Config{RootCAs: pool}
}

func report(topic string, value []byte, err error) {
	if err != nil {
		fmt.Printf("failed %s %s %v\n", topic, value, err)
	} else {
		fmt.Printf("acked %s %s\n", topic, value)
	}
}

func deliver(topic string, value []byte, partition int32, offset int64) {
	fmt.Printf("consumed %s %s %d %d\n", topic, value, partition, offset)
}

func franzClient(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(nodes...), kgo.DialTLSConfig(tlsConfig()),
		kgo.SASL(franzplain.Auth{User: name, Pass: password}.AsMechanism()),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)))...))
}

func franzProduce() {
	client := franzClient()
	for m := range input {
		client.Produce(ctx, &kgo.Record{Topic: m.Topic, Key: m.Key, Value: m.Value}, func(r *kgo.Record, err error) {
			report(r.Topic, r.Value, err)
		})
	}
}

func franzConsume() {
	client := franzClient(kgo.ConsumerGroup(name), kgo.ConsumeTopics(topics...))
	for {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print("poll error: ", err) })
		fetches.EachRecord(func(r *kgo.Record) { deliver(r.Topic, r.Value, r.Partition, r.Offset) })
	}
}

// A call waits one second for a full batch, so it takes all pending messages. The default is acks=0.
func kafkaGoProduce() {
	writer := &kafka.Writer{
		Addr: kafka.TCP(nodes...), Transport: &kafka.Transport{TLS: tlsConfig(), SASL: login}, ErrorLogger: log.Default(),
	}
	for first := range input {
		batch := []kafka.Message{first}
		for range len(input) {
			batch = append(batch, <-input)
		}
		err := writer.WriteMessages(ctx, batch...)
		each, isPartial := err.(kafka.WriteErrors)
		for i, m := range batch {
			if isPartial {
				err = each[i]
			}
			report(m.Topic, m.Value, err)
		}
	}
}

// ReadMessage waits for a commit after each message, which a busy host can't sustain. So this commits in batches.
func kafkaGoConsume() {
	dialer := *kafka.DefaultDialer
	dialer.TLS, dialer.SASLMechanism = tlsConfig(), login
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: nodes, GroupID: name, GroupTopics: topics, Dialer: &dialer, ErrorLogger: log.Default(),
	})
	var batch []kafka.Message
	for {
		m, err := reader.FetchMessage(ctx)
		if err != nil {
			log.Print("fetch error: ", err)
			continue
		}
		deliver(m.Topic, m.Value, int32(m.Partition), m.Offset)
		if batch = append(batch, m); reader.Stats().QueueLength == 0 {
			if err := reader.CommitMessages(ctx, batch...); err != nil {
				log.Print("commit error: ", err)
			}
			batch = nil
		}
	}
}

func saramaConfig() *sarama.Config {
	sarama.Logger = log.Default()
	config := sarama.NewConfig()
	config.Net.TLS.Enable, config.Net.TLS.Config = true, tlsConfig()
	config.Net.SASL.Enable, config.Net.SASL.User, config.Net.SASL.Password = true, name, password
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	// This only makes the acknowledgements visible.
	config.Producer.Return.Successes = true
	return config
}

func saramaProduce() {
	producer := must(sarama.NewAsyncProducer(nodes, saramaConfig()))
	go func() {
		for m := range input {
			producer.Input() <- &sarama.ProducerMessage{Topic: m.Topic, Key: sarama.ByteEncoder(m.Key), Value: sarama.ByteEncoder(m.Value)}
		}
	}()
	for {
		select {
		case m := <-producer.Successes():
			report(m.Topic, must(m.Value.Encode()), nil)
		case failure := <-producer.Errors():
			report(failure.Msg.Topic, must(failure.Msg.Value.Encode()), failure.Err)
		}
	}
}

type handler struct{}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		deliver(m.Topic, m.Value, m.Partition, m.Offset)
		session.MarkMessage(m, "")
	}
	return nil
}

func saramaConsume() {
	group := must(sarama.NewConsumerGroup(nodes, name, saramaConfig()))
	for {
		must(0, group.Consume(ctx, topics, handler{}))
	}
}

func main() {
	log.SetFlags(0)
	go map[string]func(){
		"franz-go produce": franzProduce, "franz-go consume": franzConsume,
		"kafka-go produce": kafkaGoProduce, "kafka-go consume": kafkaGoConsume,
		"sarama produce": saramaProduce, "sarama consume": saramaConsume,
	}[name+" "+role]()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		input <- kafka.Message{Topic: words[0], Key: []byte(words[1]), Value: []byte(words[2])}
	}
}
