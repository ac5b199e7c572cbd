// A group member for tests/conformance/rolling/member.ts, which describes the arguments and the output.

import java.time.*;
import java.time.temporal.ChronoUnit;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;
import sun.misc.Signal;

public class Rolling implements ConsumerRebalanceListener {
  static volatile boolean isStopping = false;

  public static void main(String[] args) {
    Signal.handle(new Signal("TERM"), signal -> isStopping = true);
    var group = args[1];
    if (args[2].equals("share")) {
      share(args[0], group);
      return;
    }
    var isCopier = !args[5].isEmpty();
    var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", args[0], "group.id", group,
        "group.protocol", args[2], "auto.offset.reset", "earliest", "enable.auto.commit", !isCopier));
    if (args[2].equals("classic") && args[3].equals("cooperative")) {
      settings.put("partition.assignment.strategy", CooperativeStickyAssignor.class.getName());
    }
    if (!args[4].isEmpty()) settings.put("group.instance.id", args[4]);
    try (var producer = isCopier ? newProducer(args[0], args[5]) : null;
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of("input"), new Rolling());
      while (!isStopping) {
        var records = consumer.poll(Duration.ofMillis(200));
        if (records.isEmpty() || isCopier && !copy(producer, consumer, records)) continue;
        for (var record : records) System.out.println("processed " + positionOf(record));
      }
    }
  }

  static void share(String bootstrap, String group) {
    Map<String, Object> settings =
        Map.of("bootstrap.servers", bootstrap, "group.id", group, "share.acknowledgement.mode", "explicit");
    try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of("input", "other"));
      for (int batches = 0; !isStopping;) {
        var records = consumer.poll(Duration.ofMillis(200));
        for (var record : records) {
          System.out.println("processed " + positionOf(record));
          consumer.acknowledge(record, record.value().equals("poison") ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT);
        }
        if (!records.isEmpty() && ++batches % 2 == 0) consumer.commitSync();
      }
    }
  }

  static Producer<String, String> newProducer(String bootstrap, String id) {
    var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", bootstrap, "transactional.id", id),
        new StringSerializer(), new StringSerializer());
    producer.initTransactions();
    return producer;
  }

  static boolean copy(
      Producer<String, String> producer, Consumer<String, String> consumer, ConsumerRecords<String, String> records) {
    var metadata = consumer.groupMetadata();
    try {
      producer.beginTransaction();
      for (var record : records) producer.send(new ProducerRecord<>(metadata.groupId(), positionOf(record)));
      producer.sendOffsetsToTransaction(records.nextOffsets(), metadata);
      producer.commitTransaction();
      return true;
    } catch (KafkaException error) {
      System.out.println("aborted " + error);
      producer.abortTransaction(); // throws after a fatal error
      for (var partition : records.partitions()) consumer.seek(partition, records.records(partition).get(0).offset());
      return false;
    }
  }

  static String positionOf(ConsumerRecord<?, ?> record) {
    return (record.topic().equals("input") ? "" : record.topic() + "/") + record.partition() + "/" + record.offset();
  }

  static void report(String event, Collection<TopicPartition> partitions) {
    var timeUs = ChronoUnit.MICROS.between(Instant.EPOCH, Instant.now());
    for (var each : partitions) System.out.println(event + " " + each.partition() + " " + timeUs);
  }

  public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
    report("assigned", partitions);
  }

  public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
    report("revoked", partitions);
  }

  public void onPartitionsLost(Collection<TopicPartition> partitions) {
    report("lost", partitions);
  }
}
