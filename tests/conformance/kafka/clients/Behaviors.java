import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** A consumer for tests/conformance/kafka/record_groups.ts, which describes the arguments. */
public class Behaviors {
  public static void main(String[] args) throws Exception {
    boolean isBatching = args[2].equals("batching");
    Map<String, Object> config =
        Map.of("bootstrap.servers", args[0], "group.id", args[1], "enable.auto.commit", !isBatching);
    var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(args[1]));
    while (true) {
      var records = consumer.poll(Duration.ofSeconds(1));
      if (isBatching && !records.isEmpty()) {
        Thread.sleep(60_000);
        consumer.commitSync();
        continue;
      }
      for (var record : records) {
        boolean isPoison = record.value().equals("poison");
        if (isPoison && args[2].equals("crashing")) System.exit(1);
        Thread.sleep(isPoison ? Long.MAX_VALUE : 200);
      }
    }
  }
}
