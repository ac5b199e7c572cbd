// A consumer for compacted.py: Compacted BOOTSTRAP TOPIC OFFSET. It detects the end as Connect and Streams do.
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

class Compacted {
  public static void main(String[] args) {
    var settings = Map.<String, Object>of("bootstrap.servers", args[0], "isolation.level", "read_committed");
    var place = new TopicPartition(args[1], 0);
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.assign(List.of(place));
      consumer.seek(place, Long.parseLong(args[2]));
      var follows = System.getenv("FOLLOW") != null;
      for (long end = consumer.endOffsets(List.of(place)).get(place); follows || consumer.position(place) < end;) {
        for (var message : consumer.poll(Duration.ofSeconds(1))) {
          System.out.println(message.offset() + " " + message.key() + " " + message.value());
        }
      }
    }
  }
}
