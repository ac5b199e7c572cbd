import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Java clients with default settings. bench/cluster/clients.ts documents the arguments and the output. */
public class Pauses {
  static final int PAUSE_MS = 10;

  public static void main(String[] args) throws Exception {
    String bootstrap = args[0], topic = args[1];
    if (args[2].equals("produce")) produce(bootstrap, topic, Integer.parseInt(args[3]));
    else consume(bootstrap, topic);
  }

  static void tell(int partition, Object sentMs, Exception error) {
    System.out.println(partition + " " + sentMs + " " + System.currentTimeMillis() + (error == null ? "" : " " + error));
  }

  static void produce(String bootstrap, String topic, int partitions) throws Exception {
    Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap);
    var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    for (int number = 0; ; number++) {
      int partition = number % partitions;
      long sentMs = System.currentTimeMillis();
      producer.send(new ProducerRecord<>(topic, partition, null, "" + sentMs), (place, error) -> tell(partition, sentMs, error));
      Thread.sleep(PAUSE_MS);
    }
  }

  static void consume(String bootstrap, String topic) {
    Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "group.id", "java");
    var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(topic));
    while (true) {
      for (var message : consumer.poll(Duration.ofSeconds(1))) tell(message.partition(), message.value(), null);
    }
  }
}
