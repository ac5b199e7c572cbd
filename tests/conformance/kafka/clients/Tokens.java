// The Java driver of the tokens suite. tokens/history.ts describes its arguments and its output.
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.AuthenticationException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

class Tokens {
  static final int SEND_INTERVAL_MS = 200, PARTITIONS = 3;
  static final String OAUTH = "org.apache.kafka.common.security.oauthbearer.";

  public static void main(String[] args) throws Exception {
    String name = args[0], tokenUrl = args[3];
    System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", tokenUrl);
    Map<String, Object> settings = Map.of(
        "bootstrap.servers", args[1],
        "security.protocol", "SASL_PLAINTEXT",
        "sasl.mechanism", "OAUTHBEARER",
        "sasl.jaas.config", OAUTH + "OAuthBearerLoginModule required;",
        "sasl.login.callback.handler.class", OAUTH + "OAuthBearerLoginCallbackHandler",
        "sasl.oauthbearer.token.endpoint.url", tokenUrl,
        "sasl.oauthbearer.client.credentials.client.id", name,
        "sasl.oauthbearer.client.credentials.client.secret", args[4],
        "group.id", name,
        "auto.offset.reset", "earliest");
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(name));
      for (int partition = 0; ; partition = (partition + 1) % PARTITIONS) {
        var value = partition + ":" + System.currentTimeMillis();
        try {
          producer.send(new ProducerRecord<>(name, partition, null, value), (place, error) ->
              System.out.println(error == null ? "acked " + value : "error " + error));
          for (var message : consumer.poll(Duration.ofMillis(100))) System.out.println("consumed " + message.value());
        } catch (AuthenticationException error) {
          System.out.println("error " + error);
        }
        Thread.sleep(SEND_INTERVAL_MS);
      }
    }
  }
}
