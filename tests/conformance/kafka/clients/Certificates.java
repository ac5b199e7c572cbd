// The Java driver of certificates/principals_test.ts, which describes its arguments and its output.
// `prepare FOLDER ADDRESS KEYSTORE…` creates a topic for each keystore and for the user alice. Only its owner may write.

import java.io.File;
import java.security.KeyStore;
import java.security.cert.X509Certificate;
import java.util.*;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.errors.AuthorizationException;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.StringSerializer;

public class Certificates {
  static final int PARTITIONS = 3;
  static final String PASSWORD = "sesame";

  public static void main(String[] args) throws Exception {
    if (args[0].equals("prepare")) {
      prepare(args[1], args[2], List.of(args).subList(3, args.length));
      return;
    }
    for (int index = 1; index < args.length; index++) {
      var words = args[index].split(" ");
      var settings = settings(args[0], words[0], words[1], words[2]);
      try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
        do {
          System.out.println(write(producer, words[3]));
          Thread.sleep(200);
        } while (index == args.length - 1);
      }
    }
  }

  static Map<String, Object> settings(String folder, String address, String protocol, String keystore) {
    return Map.of("bootstrap.servers", address, "security.protocol", protocol,
        "ssl.truststore.type", "PEM", "ssl.truststore.location", folder + "/ca.crt",
        "ssl.keystore.type", "PKCS12", "ssl.keystore.location", folder + "/" + keystore + ".p12",
        "ssl.keystore.password", PASSWORD, "sasl.mechanism", "SCRAM-SHA-256", "sasl.jaas.config",
        "org.apache.kafka.common.security.scram.ScramLoginModule required username=alice password=" + PASSWORD + ";");
  }

  static String write(Producer<String, String> producer, String topic) throws InterruptedException {
    try {
      for (int partition = 0; partition < PARTITIONS; partition++) {
        producer.send(new ProducerRecord<>(topic, partition, null, "")).get();
      }
      return "allowed";
    } catch (ExecutionException | KafkaException error) {
      return error.getCause() instanceof AuthorizationException ? "denied" : error.toString();
    }
  }

  static void prepare(String folder, String address, List<String> keystores) throws Exception {
    var owners = new HashMap<>(Map.of("alice", "alice"));
    for (var name : keystores) {
      var store = KeyStore.getInstance(new File(folder, name + ".p12"), PASSWORD.toCharArray());
      owners.put(name, ((X509Certificate) store.getCertificate("mykey")).getSubjectX500Principal().getName());
    }
    var acls = owners.keySet().stream().map(topic -> new AclBinding(
        new ResourcePattern(ResourceType.TOPIC, topic, PatternType.LITERAL),
        new AccessControlEntry("User:" + owners.get(topic), "*", AclOperation.WRITE, AclPermissionType.ALLOW))).toList();
    var topics = owners.keySet().stream().map(topic -> new NewTopic(topic, Optional.of(PARTITIONS), Optional.empty()));
    var scram = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096);
    try (var admin = Admin.create(settings(folder, address, "SSL", "admin"))) {
      admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion("alice", scram, PASSWORD))).all().get();
      admin.createTopics(topics.toList()).all().get();
      admin.createAcls(acls).all().get();
      for (int tries = 0; !admin.describeAcls(AclBindingFilter.ANY).values().get().containsAll(acls); tries++) {
        if (tries == 600) throw new AssertionError("DescribeAcls lacks some of the created ACLs");
        Thread.sleep(200);
      }
    }
  }
}
