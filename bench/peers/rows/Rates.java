// Generates load for transactions.ts with the Kafka clients. One process serves all rounds, so JIT compilation happens
// only once. Each input line describes a load. The response is the number of messages and the elapsed seconds:
//   BOOTSTRAP TOPIC idempotent|transactional SECONDS
//   BOOTSTRAP TOPIC read_committed|read_uncommitted MESSAGES

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

public class Rates {
  static final byte[] VALUE = new byte[726];
  static final long COMMIT_EVERY_NS = 100_000_000;
  /** A single pass of the consumer is too short to measure. */
  static final int PASSES = 2;

  public static void main(String[] args) throws Exception {
    new Random(1).nextBytes(VALUE);
    for (var lines = new Scanner(System.in); lines.hasNextLine();) {
      var words = lines.nextLine().split(" ");
      if (words[2].startsWith("read")) consume(words[0], words[1], words[2], Long.parseLong(words[3]));
      else produce(words[0], words[1], words[2].equals("transactional"), Double.parseDouble(words[3]));
    }
  }

  static void produce(String bootstrap, String topic, boolean isTransactional, double seconds) throws Exception {
    var settings = new HashMap<String, Object>(
        Map.of("bootstrap.servers", bootstrap, "batch.size", 65536, "linger.ms", 5, "buffer.memory", 4 << 20));
    if (isTransactional) settings.put("transactional.id", topic);
    try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
      if (isTransactional) producer.initTransactions();
      var record = new ProducerRecord<byte[], byte[]>(topic, VALUE);
      // Kafka may reject the first batch for a new partition but accept the next one, which blocks the producer.
      if (isTransactional) producer.beginTransaction();
      int partitions = producer.partitionsFor(topic).size();
      for (int p = 0; p < partitions; p++) producer.send(new ProducerRecord<>(topic, p, null, VALUE)).get();
      if (isTransactional) producer.commitTransaction();
      long count = 0, start = System.nanoTime();
      java.util.concurrent.Future<RecordMetadata> last = null;
      while (System.nanoTime() - start < seconds * 1e9) {
        if (isTransactional) producer.beginTransaction();
        for (long end = System.nanoTime() + COMMIT_EVERY_NS; System.nanoTime() < end; count++) last = producer.send(record);
        if (isTransactional) producer.commitTransaction();
      }
      producer.flush();
      last.get();
      tell(count, start);
    }
  }

  static void consume(String bootstrap, String topic, String isolation, long messages) {
    var settings = Map.<String, Object>of(
        "bootstrap.servers", bootstrap, "isolation.level", isolation, "fetch.max.wait.ms", 1);
    try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      var partitions = consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList();
      consumer.assign(partitions);
      long start = System.nanoTime();
      for (int pass = 0; pass < PASSES; pass++) {
        for (var partition : partitions) consumer.seek(partition, 0);
        for (long count = 0; count < messages;) {
          int more = consumer.poll(Duration.ofSeconds(30)).count();
          if (more == 0) throw new IllegalStateException(topic + " has only " + count + " of " + messages + " messages");
          count += more;
        }
      }
      tell(PASSES * messages, start);
    }
  }

  static void tell(long count, long startNs) {
    System.out.println(count + " " + (System.nanoTime() - startNs) / 1e9);
  }
}
