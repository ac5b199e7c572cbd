import java.io.*;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.processor.api.*;

/** The Java drivers of the ordinary day. tests/soak/day/application.ts describes the arguments and the output. */
public class Day {
  static final Properties settings = new Properties();

  public static void main(String[] args) throws IOException {
    var name = args[0];
    var topics = List.of(args).subList(5, args.length);
    settings.putAll(Map.of(
        "bootstrap.servers", args[2], "security.protocol", "SASL_SSL", "sasl.mechanism", "PLAIN",
        "ssl.truststore.type", "PEM", "ssl.truststore.location", args[3],
        "sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"%s\" password=\"%s\";"
            .formatted(name, args[4])));
    if (args[1].equals("produce")) produce();
    else if (name.equals("java-streams")) count(name, topics);
    else consume(name, topics);
  }

  static void produce() throws IOException {
    var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    new BufferedReader(new InputStreamReader(System.in)).lines().map(line -> line.split(" ")).forEach(words ->
        producer.send(new ProducerRecord<>(words[0], words[1], words[2]), (metadata, error) ->
            System.out.println((error == null ? "acked " : "failed ") + words[0] + " " + words[2] + " " + error)));
  }

  static void deliver(String topic, String value, int partition, long offset) {
    System.out.println("consumed " + topic + " " + value + " " + partition + " " + offset);
  }

  static void consume(String name, List<String> topics) {
    settings.putAll(Map.of("group.id", name, "auto.offset.reset", "earliest", "group.protocol", name.substring("java-".length())));
    var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(topics);
    while (true) {
      for (var record : consumer.poll(Duration.ofSeconds(1))) deliver(record.topic(), record.value(), record.partition(), record.offset());
    }
  }

  /** Reports each record, and counts the keys in a store with a changelog topic. */
  static void count(String name, List<String> topics) {
    settings.put("application.id", name);
    var builder = new StreamsBuilder();
    var records = builder.stream(topics, Consumed.with(Serdes.String(), Serdes.String()));
    records.groupByKey().count();
    records.processValues(() -> new ContextualFixedKeyProcessor<String, String, Void>() {
      public void process(FixedKeyRecord<String, String> record) {
        var source = context().recordMetadata().orElseThrow();
        deliver(source.topic(), record.value(), source.partition(), source.offset());
      }
    });
    new KafkaStreams(builder.build(), settings).start();
  }
}
