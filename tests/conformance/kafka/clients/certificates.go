// The franz-go driver of certificates/principals_test.ts, which describes its arguments and its output.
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

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const partitions = 3

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func write(client *kgo.Client, topic string) string {
	for partition := range int32(partitions) {
		err := client.ProduceSync(context.Background(), &kgo.Record{Topic: topic, Partition: partition}).FirstErr()
		if errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return "denied"
		} else if err != nil {
			return err.Error()
		}
	}
	return "allowed"
}

func main() {
	folder, attempts, roots := os.Args[1], os.Args[2:], x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(folder + "/ca.crt")))
	for index, attempt := range attempts {
		words := strings.Fields(attempt)
		address, protocol, pem, topic := words[0], words[1], folder+"/"+words[2]+".pem", words[3]
		options := []kgo.Opt{kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DialTLSConfig(&tls.Config{
			RootCAs: roots, Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(pem, pem))},
			ClientSessionCache: tls.NewLRUClientSessionCache(0), // Go resumes sessions only with a cache.
		})}
		if protocol == "SASL_SSL" {
			options = append(options, kgo.SASL(scram.Auth{User: "alice", Pass: "sesame"}.AsSha256Mechanism()))
		}
		client := must(kgo.NewClient(options...))
		fmt.Println(write(client, topic))
		for index == len(attempts)-1 {
			time.Sleep(200 * time.Millisecond)
			fmt.Println(write(client, topic))
		}
		client.Close()
	}
}
