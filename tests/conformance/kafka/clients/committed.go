// Prints the committed messages of a topic up to "last", with github.com/segmentio/kafka-go: committed BOOTSTRAP TOPIC BYTES
// transactions.py verifies the output.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"

	"github.com/segmentio/kafka-go"
)

func main() {
	size, _ := strconv.Atoi(os.Args[3])
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{os.Args[1]}, Topic: os.Args[2],
		IsolationLevel: kafka.ReadCommitted, MinBytes: 1, MaxBytes: size})
	for {
		message, err := reader.ReadMessage(context.Background())
		if err != nil {
			log.Fatal(err)
		}
		// This client hands markers to the program, from Kafka too. Only they have keys here.
		if len(message.Key) > 0 {
			continue
		}
		fmt.Println(string(message.Value))
		if string(message.Value) == "last" {
			return
		}
	}
}
