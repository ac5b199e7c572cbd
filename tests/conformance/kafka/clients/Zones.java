// A consumer for zones.py: Zones BOOTSTRAP TOPIC ZONE
import java.time.Duration;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

class Zones {
  public static void main(String[] args) {
    var settings = Map.<String, Object>of("bootstrap.servers", args[0], "client.rack", args[2], "auto.offset.reset", "none");
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      var places = consumer.partitionsFor(args[1]).stream().map(p -> new TopicPartition(args[1], p.partition())).toList();
      consumer.assign(places);
      for (var place : places) consumer.seek(place, 0);
      while (true) {
        for (var message : consumer.poll(Duration.ofSeconds(1))) {
          System.out.println(message.partition() + " " + message.offset());
        }
      }
    }
  }
}
