// Administers, fills and reads a cluster for the mirror tests. Each input line is "BOOTSTRAP COMMAND ARGUMENT…", and the
// output of each ends with "OK" or "ERROR …". TOPICS are separated by commas.
//
//   create TOPIC PARTITIONS [NAME=VALUE…]    delete TOPIC    grow TOPIC PARTITIONS    trim TOPIC OFFSET
//   write TOPICS PRODUCER COUNT [KEYS]       sends COUNT records to each partition, usually in one batch
//   begin|commit|abort PRODUCER
//   offsets TOPICS                           prints the start offset and last stable offset of each partition
//   committed GROUP                          prints the committed offsets
//   read TOPICS                              prints the committed records, as mirror.py and mirror.go do
//
// PRODUCER is a codec, or CODEC:TRANSACTIONAL_ID. KEYS repeats: "u" is a unique key, "d" is "duplicate", and "-" is null.
import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

class Mirror {
  static final PrintStream out = new PrintStream(new BufferedOutputStream(System.out));
  static long sequence = 0;
  final String bootstrap;
  final Admin admin;
  final Map<String, Producer<String, String>> producers = new HashMap<>();

  Mirror(String bootstrap) {
    this.bootstrap = bootstrap;
    admin = Admin.create(Map.<String, Object>of("bootstrap.servers", bootstrap));
  }

  public static void main(String[] args) {
    var clusters = new HashMap<String, Mirror>();
    for (var input = new Scanner(System.in); input.hasNextLine(); out.flush()) {
      var words = input.nextLine().split(" ");
      try {
        clusters.computeIfAbsent(words[0], Mirror::new).run(words[1], words[2], Arrays.copyOfRange(words, 3, words.length));
        out.println("OK");
      } catch (Exception error) {
        out.println("ERROR " + error.toString().replace('\n', ' '));
      }
    }
    System.exit(0);
  }

  void run(String command, String name, String[] args) throws Exception {
    switch (command) {
      case "create" -> {
        var settings = new HashMap<String, String>();
        for (int i = 1; i < args.length; i++) settings.put(args[i].split("=")[0], args[i].split("=")[1]);
        admin.createTopics(List.of(new NewTopic(name, Integer.parseInt(args[0]), (short) -1).configs(settings))).all().get();
        awaitMetadata();
      }
      case "grow" -> {
        admin.createPartitions(Map.of(name, NewPartitions.increaseTo(Integer.parseInt(args[0])))).all().get();
        awaitMetadata();
      }
      case "delete" -> admin.deleteTopics(List.of(name)).all().get();
      case "trim" -> {
        for (var place : partitionsOf(name)) {
          admin.deleteRecords(Map.of(place, RecordsToDelete.beforeOffset(Long.parseLong(args[0])))).all().get();
        }
      }
      case "write" -> write(partitionsOf(name), producer(args[0]), Integer.parseInt(args[1]), args.length > 2 ? args[2] : "uu-");
      case "begin" -> producer(name).beginTransaction();
      case "commit" -> producer(name).commitTransaction();
      case "abort" -> producer(name).abortTransaction();
      case "offsets" -> printOffsets(partitionsOf(name));
      case "committed" -> admin.listConsumerGroupOffsets(name).partitionsToOffsetAndMetadata().get()
          .forEach((place, commit) -> out.println(place + " " + commit.offset()));
      case "read" -> printRecords(partitionsOf(name));
      default -> throw new IllegalArgumentException(command);
    }
  }

  // Brokers apply a change after the controller has acknowledged it.
  void awaitMetadata() throws Exception {
    var quorum = admin.describeMetadataQuorum().quorumInfo().get();
    for (long end = quorum.highWatermark(); quorum.voters().stream().anyMatch(voter -> voter.logEndOffset() <= end);) {
      Thread.sleep(100);
      quorum = admin.describeMetadataQuorum().quorumInfo().get();
    }
  }

  List<TopicPartition> partitionsOf(String topics) throws Exception {
    return admin.describeTopics(List.of(topics.split(","))).allTopicNames().get().values().stream()
        .flatMap(topic -> topic.partitions().stream().map(each -> new TopicPartition(topic.name(), each.partition()))).toList();
  }

  Producer<String, String> producer(String name) {
    return producers.computeIfAbsent(name, unused -> {
      var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", bootstrap, "compression.type", name.split(":")[0],
          "linger.ms", 1000, "batch.size", 100_000, "transaction.timeout.ms", 900_000, "max.in.flight.requests.per.connection", 1));
      if (name.contains(":")) settings.put("transactional.id", name.split(":")[1]);
      var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
      if (name.contains(":")) producer.initTransactions();
      return producer;
    });
  }

  void write(List<TopicPartition> places, Producer<String, String> producer, int count, String keys) throws Exception {
    var results = new ArrayList<Future<RecordMetadata>>();
    for (var place : places) {
      for (int i = 0; i < count; i++) {
        long n = sequence++;
        var key = switch (keys.charAt(i % keys.length())) { case 'u' -> "k" + n; case 'd' -> "duplicate"; default -> null; };
        var value = n % 11 == 0 ? null : ("v" + n).repeat((int) (n % 13));
        // Timestamps are not in order.
        var record = new ProducerRecord<>(place.topic(), place.partition(), System.currentTimeMillis() - n % 7 * 10, key, value);
        if (n % 4 == 0) record.headers().add("h", ("" + n).getBytes()).add("h", null);
        results.add(producer.send(record));
      }
    }
    producer.flush();
    for (var result : results) result.get();
  }

  Consumer<String, String> consumer() {
    var settings = Map.<String, Object>of("bootstrap.servers", bootstrap, "isolation.level", "read_committed",
        "auto.offset.reset", "none", "allow.auto.create.topics", false, "fetch.max.wait.ms", 50);
    return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
  }

  void printOffsets(List<TopicPartition> places) {
    try (var consumer = consumer()) {
      var starts = consumer.beginningOffsets(places);
      consumer.endOffsets(places).forEach((place, end) -> out.println(place + " " + starts.get(place) + " " + end));
    }
  }

  // Detects the end as Connect and Streams do: the position must reach the end offset.
  void printRecords(List<TopicPartition> places) {
    try (var consumer = consumer()) {
      consumer.assign(places);
      consumer.seekToBeginning(places);
      var ends = new HashMap<>(consumer.endOffsets(places));
      for (long deadline = System.currentTimeMillis() + 60_000; !ends.isEmpty();) {
        if (System.currentTimeMillis() > deadline) throw new IllegalStateException("did not reach " + ends);
        for (var record : consumer.poll(Duration.ofMillis(100))) {
          out.print(record.topic() + " " + record.partition() + " " + record.offset() + " " + record.timestampType().id + " "
              + record.timestamp() + " " + record.key() + " " + record.value());
          for (var header : record.headers()) out.print(" " + header.key() + "=" + (header.value() == null ? null : new String(header.value())));
          out.println();
        }
        ends.entrySet().removeIf(end -> consumer.position(end.getKey()) >= end.getValue());
      }
    }
  }
}
