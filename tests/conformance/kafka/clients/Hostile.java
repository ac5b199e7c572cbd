// The Java driver of the hostile suite. hostile/history.ts describes its roles and its output.
// Hostile BOOTSTRAP produce|consume [OFFSET]
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

class Hostile {
  static final int MESSAGES_PER_PRODUCER = 24, LOOPS = 4, SEND_INTERVAL_MS = 10, REFRESH_MS = 100;
  static final Map<String, Object> settings = new HashMap<>();
  static final List<String> TOPICS = List.of("orders-0", "orders-1", "orders-2");

  public static void main(String[] args) throws Exception {
    settings.putAll(Map.of("bootstrap.servers", args[0], "metadata.max.age.ms", REFRESH_MS));
    if (args[1].equals("consume")) consume(Long.parseLong(args[2]));
    else IntStream.range(0, LOOPS).forEach(loop -> new Thread(() -> produceForever(loop)).start());
  }

  static void produceForever(int loop) {
    try {
      for (int number = 0; ; number++) produce(loop + "-" + number);
    } catch (Exception error) {
      error.printStackTrace();
      System.exit(1);
    }
  }

  static void produce(String name) throws InterruptedException {
    System.out.println("opened " + name + " idempotent");
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      for (int n = 0; n < MESSAGES_PER_PRODUCER; n++) {
        var value = name + ":" + n;
        producer.send(new ProducerRecord<>(TOPICS.get(n % TOPICS.size()), value), (place, error) ->
            System.out.println(error == null
                ? "acked " + value + " " + place.topic() + " " + place.offset()
                : "failed " + value + " " + error));
        // Until the producer has its id, it would collect all messages in one batch per topic.
        if (n == 0) producer.flush();
        Thread.sleep(SEND_INTERVAL_MS);
      }
    }
    System.out.println("closed " + name);
  }

  // The consumer retries all retriable errors by itself, so any exception ends the driver.
  static void consume(long offset) throws Exception {
    settings.put("auto.offset.reset", "none");
    var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    var places = TOPICS.stream().map(topic -> new TopicPartition(topic, 0)).toList();
    consumer.assign(places);
    for (var place : places) consumer.seek(place, offset);
    while (true) {
      for (var message : consumer.poll(Duration.ofSeconds(1))) {
        System.in.read();
        System.out.println("consumed " + message.topic() + " " + message.offset() + " " + message.value());
      }
    }
  }
}
