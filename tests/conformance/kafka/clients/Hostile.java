// The Java driver of the hostile suite. hostile/history.ts describes its roles and its output.
// Hostile BOOTSTRAP TOPIC produce|consume [OFFSET]
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

class Hostile {
  static final int PARTITIONS = 3, MESSAGES_PER_PRODUCER = 24, LOOPS = 4, SEND_INTERVAL_MS = 10, REFRESH_MS = 100;
  static final Map<String, Object> settings = new HashMap<>();
  static String topic;

  public static void main(String[] args) throws Exception {
    settings.putAll(Map.of("bootstrap.servers", args[0], "metadata.max.age.ms", REFRESH_MS));
    topic = args[1];
    if (args[2].equals("consume")) consume(Long.parseLong(args[3]));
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
    System.out.println("opened " + name);
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      for (int n = 0; n < MESSAGES_PER_PRODUCER; n++) {
        var value = name + ":" + n;
        producer.send(new ProducerRecord<>(topic, n % PARTITIONS, null, value), (place, error) ->
            System.out.println(error == null
                ? "acked " + value + " " + place.partition() + " " + place.offset()
                : "failed " + value + " " + error));
        // Until the producer has its id, it would collect all messages in one batch per partition.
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
    var places = IntStream.range(0, PARTITIONS).mapToObj(partition -> new TopicPartition(topic, partition)).toList();
    consumer.assign(places);
    for (var place : places) consumer.seek(place, offset);
    while (true) {
      for (var message : consumer.poll(Duration.ofSeconds(1))) {
        System.in.read();
        System.out.println("consumed " + message.partition() + " " + message.offset() + " " + message.value());
      }
    }
  }
}
