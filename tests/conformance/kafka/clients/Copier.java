// A client for tests/cluster/transaction_kills_test.ts that uses the KIP-890 transaction protocol. It is equivalent to
// `copier.py BOOTSTRAP copy ID TIMEOUT_MS`, and joins the same group. Usage: Copier BOOTSTRAP ID TIMEOUT_MS

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.*;

public class Copier {
  static final int PARTITIONS = 2;
  static final double ABORTED_SHARE = 0.2;
  static final long PAUSE_MS = 100;

  public static void main(String[] args) throws InterruptedException {
    var producer = new KafkaProducer<>(
        Map.<String, Object>of("bootstrap.servers", args[0], "transactional.id", args[1], "transaction.timeout.ms", args[2]),
        new StringSerializer(), new StringSerializer());
    var consumer = new KafkaConsumer<>(
        Map.<String, Object>of("bootstrap.servers", args[0], "group.id", "copiers", "isolation.level", "read_committed",
            "auto.offset.reset", "earliest", "enable.auto.commit", "false", "session.timeout.ms", "6000",
            "heartbeat.interval.ms", "1000", "max.poll.interval.ms", "30000"),
        new StringDeserializer(), new StringDeserializer());
    try {
      repeated(producer::initTransactions);
      consumer.subscribe(List.of("input"));
      for (;; Thread.sleep(PAUSE_MS)) {
        var records = consumer.poll(Duration.ofSeconds(1));
        if (records.isEmpty() || transact(producer, consumer, records)) continue;
        for (var partition : records.partitions()) consumer.seek(partition, records.records(partition).get(0).offset());
      }
    } catch (KafkaException | IllegalStateException error) {
      System.out.println("ended " + nameOf(error));
    }
    Runtime.getRuntime().halt(0); // exit without notifying the cluster
  }

  static boolean transact(
      Producer<String, String> producer, Consumer<String, String> consumer, ConsumerRecords<String, String> records) {
    var fate = Math.random() < ABORTED_SHARE ? "abort" : "commit";
    var attempt = UUID.randomUUID().toString().substring(0, 8);
    try {
      producer.beginTransaction();
      for (var record : records) {
        var value = record.partition() + "/" + record.offset() + " " + attempt + " " + fate;
        for (var topic : List.of("left", "right")) {
          producer.send(new ProducerRecord<>(topic, (int) (record.offset() % PARTITIONS), null, value));
        }
      }
      producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
      producer.flush();
      if (fate.equals("commit")) {
        repeated(producer::commitTransaction);
        System.out.println("committed " + attempt);
        return true;
      }
    } catch (KafkaException error) {
      System.out.println("failed " + nameOf(error));
    }
    repeated(producer::abortTransaction);
    System.out.println("aborted " + attempt);
    return false;
  }

  static void repeated(Runnable call) {
    for (;;) {
      try {
        call.run();
        return;
      } catch (TimeoutException error) {
        // The outcome is unknown. Only a retry of the same call can resolve it.
      }
    }
  }

  static String nameOf(Throwable error) {
    return error.getCause() == null ? error.getClass().getSimpleName() : nameOf(error.getCause());
  }
}
