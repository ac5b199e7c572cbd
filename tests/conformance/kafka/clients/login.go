// SASL authentication tests for franz-go: login BOOTSTRAP [CA_FILE]
// Runs the same cases as login.py.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const user, password, topic, group = "orders-app", "sesame", "orders-franz-go", "billing-franz-go"

var mechanisms = []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"}

func login(mechanism, password string) sasl.Mechanism {
	switch mechanism {
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		return scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
	}
	return plain.Auth{User: user, Pass: password}.AsMechanism()
}

func connect(mechanism, password string, options ...kgo.Opt) (*kgo.Client, error) {
	options = append(options, kgo.SeedBrokers(os.Args[1]), kgo.SASL(login(mechanism, password)), kgo.AllowAutoTopicCreation())
	if len(os.Args) > 2 {
		authority, err := os.ReadFile(os.Args[2])
		if err != nil {
			log.Fatal(err)
		}
		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM(authority)
		options = append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: pool}))
	}
	return kgo.NewClient(options...)
}

func write(mechanism, password, topic, value string) error {
	client, err := connect(mechanism, password, kgo.RecordDeliveryTimeout(10*time.Second))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, stop := context.WithTimeout(context.Background(), 15*time.Second)
	defer stop()
	return client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr()
}

func read(mechanism, password, wanted string) error {
	client, err := connect(mechanism, password, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, stop := context.WithTimeout(context.Background(), 30*time.Second)
	defer stop()
	for {
		fetches := client.PollFetches(ctx)
		for _, failed := range fetches.Errors() {
			return failed.Err
		}
		for _, record := range fetches.Records() {
			if string(record.Value) == wanted {
				return client.CommitUncommittedOffsets(ctx)
			}
		}
	}
}

func attempt(label string, err error) {
	if err == nil {
		err = errors.New("ok")
	}
	fmt.Printf("%s\t%s\n", label, strings.Join(strings.Fields(err.Error()), " "))
}

func main() {
	for _, mechanism := range mechanisms {
		value := fmt.Sprint(mechanism, time.Now().UnixNano())
		attempt("write "+mechanism, write(mechanism, password, topic, value))
		attempt("read "+mechanism, read(mechanism, password, value))
	}
	for _, mechanism := range mechanisms[:2] {
		attempt("wrong password "+mechanism, write(mechanism, "sesam", topic, "x"))
	}
	attempt("missing ACL", write("PLAIN", password, "secrets", "x"))
}
