import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.KeyValueStore;

/** Builds an index from words to lines, for streams.sh: Words write|run|check BOOTSTRAP NAME FILE. */
public class Words {
  /** Lines per second. */
  static final int RATE = 200;
  static final Duration CHECK_FOR = Duration.ofMinutes(4);
  static final Pattern WORD = Pattern.compile("[a-z]{6,}");

  public static void main(String[] args) throws Exception {
    String bootstrap = args[1], name = args[2];
    Path file = Path.of(args[3]);
    switch (args[0]) {
      case "write" -> write(bootstrap, name, Files.readAllLines(file));
      case "run" -> run(bootstrap, name, file);
      case "check" -> check(bootstrap, name, Files.readAllLines(file));
    }
  }

  static void write(String bootstrap, String name, List<String> lines) throws Exception {
    Map<String, Object> config = Map.of("bootstrap.servers", bootstrap);
    try (Admin admin = Admin.create(config)) {
      admin.createTopics(List.of(new NewTopic(name + "-lines", 4, (short) -1), new NewTopic(name + "-words", 4, (short) -1))).all().get();
    }
    System.out.println("READY");
    try (var producer = new KafkaProducer<>(config, new IntegerSerializer(), new StringSerializer())) {
      for (int i = 0; i < lines.size(); i++) {
        producer.send(new ProducerRecord<>(name + "-lines", i, lines.get(i)));
        if (i % 20 == 0) Thread.sleep(20 * 1000 / RATE);
      }
    }
  }

  /** A message may be reprocessed after a crash. The result is a set, so reprocessing is idempotent. */
  static void run(String bootstrap, String name, Path state) {
    Properties config = new Properties();
    config.putAll(Map.of("application.id", name, "bootstrap.servers", bootstrap, "state.dir", state.toString(),
      "commit.interval.ms", 1000, "session.timeout.ms", 10000, "num.standby.replicas", 1));
    StreamsBuilder builder = new StreamsBuilder();
    builder.stream(name + "-lines", Consumed.with(Serdes.Integer(), Serdes.String()))
      .flatMap((line, text) -> WORD.matcher(text).results().map(match -> KeyValue.pair(match.group(), line)).toList())
      .groupByKey(Grouped.with(Serdes.String(), Serdes.Integer()))
      .aggregate(() -> "", (word, line, lines) -> {
        Set<String> all = new TreeSet<>(lines.isEmpty() ? List.of() : List.of(lines.split(" ")));
        all.add(line.toString());
        return String.join(" ", all);
      }, Materialized.<String, String, KeyValueStore<Bytes, byte[]>>as("lines-of-words").withKeySerde(Serdes.String()).withValueSerde(Serdes.String()))
      .toStream().to(name + "-words", Produced.with(Serdes.String(), Serdes.String()));
    KafkaStreams streams = new KafkaStreams(builder.build(), config);
    streams.setStateListener((now, before) -> System.out.println(now));
    Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(Duration.ofSeconds(20))));
    streams.start();
  }

  static void check(String bootstrap, String name, List<String> lines) {
    Map<String, Set<String>> expected = new TreeMap<>();
    for (int i = 0; i < lines.size(); i++) {
      String line = String.valueOf(i);
      WORD.matcher(lines.get(i)).results().forEach(match -> expected.computeIfAbsent(match.group(), word -> new TreeSet<>()).add(line));
    }
    Map<String, Set<String>> found = new TreeMap<>();
    long endMs = System.currentTimeMillis() + CHECK_FOR.toMillis();
    try (var consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", bootstrap), new StringDeserializer(), new StringDeserializer())) {
      var partitions = consumer.partitionsFor(name + "-words").stream().map(info -> new TopicPartition(info.topic(), info.partition())).toList();
      consumer.assign(partitions);
      consumer.seekToBeginning(partitions);
      while (!found.equals(expected) && System.currentTimeMillis() < endMs)
        consumer.poll(Duration.ofSeconds(1)).forEach(message -> found.put(message.key(), new TreeSet<>(List.of(message.value().split(" ")))));
    }
    long right = expected.entrySet().stream().filter(word -> word.getValue().equals(found.get(word.getKey()))).count();
    System.out.println(right + " of " + expected.size() + " words have the correct lines");
    System.exit(found.equals(expected) ? 0 : 1);
  }
}
