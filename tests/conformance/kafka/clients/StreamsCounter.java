// Counts the records of "input" by the last character of their key, and writes each count to "counts" exactly once.
// Usage: StreamsCounter BOOTSTRAP STATE_DIRECTORY. SIGTERM stops it.
import java.util.*;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

class StreamsCounter {
  public static void main(String[] args) {
    var settings = new Properties();
    settings.putAll(Map.of("application.id", "counter", "bootstrap.servers", args[0], "state.dir", args[1],
        "processing.guarantee", "exactly_once_v2", "statestore.cache.max.bytes", 0, "repartition.purge.interval.ms", 100,
        "session.timeout.ms", 10_000, "transaction.timeout.ms", 60_000,
        "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class));
    var builder = new StreamsBuilder();
    builder.<String, String>stream("input").map((key, value) -> KeyValue.pair(key.substring(key.length() - 1), key))
        .groupByKey().count(Materialized.as("digits")).toStream().mapValues(count -> "" + count).to("counts");
    var streams = new KafkaStreams(builder.build(), settings);
    streams.setUncaughtExceptionHandler(error -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
      return null;
    });
    Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
    streams.start();
  }
}
