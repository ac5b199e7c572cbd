// Generates load for queues.ts with Kafka share consumers. They stay alive for all rounds, because joining a group
// takes seconds. Each input line is a command:
//   BOOTSTRAP TOPIC RECORDS_PER_POLL fill MESSAGES   produces the messages while the consumers wait
//   BOOTSTRAP TOPIC RECORDS_PER_POLL work MESSAGES   the consumers acquire and accept them
// They acknowledge with commitSync(). A message counts once the server has confirmed its acknowledgement.
// The response to `work` is messages per second. It excludes the first and last tenth, because consumers prefetch while
// they wait, and some partitions are empty near the end.

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

public class Shares {
  static final byte[] VALUE = new byte[726];
  static final int ROUND_MS_MAX = 15_000;
  static final int CONSUMERS = 20;
  /** The default of max.poll.records. */
  static final int USUAL_POLL = 500;

  final String topic;
  final KafkaProducer<byte[], byte[]> producer;
  long wanted, accepted, firstCount, firstNs;
  double perSecond;

  public static void main(String[] args) throws Exception {
    new Random(1).nextBytes(VALUE);
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
    var groups = new HashMap<String, Shares>();
    for (var lines = new Scanner(System.in); lines.hasNextLine();) {
      var words = lines.nextLine().split(" ");
      var key = words[0] + words[1];
      if (!groups.containsKey(key)) groups.put(key, new Shares(words[0], words[1], Integer.parseInt(words[2])));
      long count = Long.parseLong(words[4]);
      System.out.println(words[3].equals("fill") ? groups.get(key).fill(count) : groups.get(key).work(count));
    }
    Runtime.getRuntime().halt(0);
  }

  Shares(String bootstrap, String topic, int pollRecords) throws Exception {
    this.topic = topic;
    try (var admin = Admin.create(Map.<String, Object>of("bootstrap.servers", bootstrap))) {
      var earliest = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
      admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, topic), List.of(earliest))).all().get();
    }
    producer = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap), new ByteArraySerializer(), new ByteArraySerializer());
    var settings = new HashMap<String, Object>(
        Map.of("bootstrap.servers", bootstrap, "group.id", topic, "max.poll.records", pollRecords));
    // By default, Kafka delivers complete batches, which can exceed the requested number of records.
    if (pollRecords != USUAL_POLL) settings.put("share.acquire.mode", "record_limit");
    for (int i = 0; i < CONSUMERS; i++) new Thread(() -> consume(settings)).start();
  }

  double fill(long count) throws Exception {
    int partitions = producer.partitionsFor(topic).size();
    for (int i = 0; i < count; i++) {
      var sent = producer.send(new ProducerRecord<>(topic, i % partitions, null, VALUE));
      // Kafka may reject the first batch for a new partition but accept the next one, which blocks the producer.
      if (i < partitions || i >= count - partitions) sent.get();
    }
    return count;
  }

  synchronized double work(long count) throws InterruptedException {
    accepted -= wanted; // a poll in the previous round may have acquired some of these
    wanted = count;
    firstCount = 0;
    perSecond = 0;
    notifyAll();
    for (long endMs = System.currentTimeMillis() + ROUND_MS_MAX; accepted < wanted; wait(1000)) {
      if (System.currentTimeMillis() > endMs) throw new IllegalStateException("Only " + accepted + " of " + wanted + " came.");
    }
    return perSecond;
  }

  void consume(Map<String, Object> settings) {
    var consumer = new KafkaShareConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    consumer.subscribe(List.of(topic));
    for (int confirmed = 0;;) {
      note(confirmed);
      var records = consumer.poll(Duration.ofMillis(100));
      for (var record : records) {
        if (record.value().length != VALUE.length || record.deliveryCount().get() != 1) throw new IllegalStateException("" + record);
      }
      confirmed = records.count();
      if (confirmed == 0) continue;
      for (var error : consumer.commitSync().values()) if (error.isPresent()) throw error.get();
    }
  }

  /** Counts the accepts that the server has confirmed. Returns when there is more work. */
  synchronized void note(int count) {
    accepted += count;
    if (firstCount == 0 && count > 0 && accepted >= 0.1 * wanted) {
      firstCount = accepted;
      firstNs = System.nanoTime();
    } else if (perSecond == 0 && count > 0 && accepted >= 0.9 * wanted) {
      perSecond = (accepted - firstCount) * 1e9 / (System.nanoTime() - firstNs);
    }
    if (count > 0 && accepted >= wanted) notifyAll();
    try {
      while (accepted >= wanted) wait();
    } catch (InterruptedException error) {
      throw new IllegalStateException(error);
    }
  }
}
