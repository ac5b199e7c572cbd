// Runs Kafka's performance tools for kafka.ts in one process, so JIT compilation happens only once. Each input line
// describes a load. The response contains the tool's results:
//   BOOTSTRAP TOPIC produce MESSAGES BYTES   messages per second, and the p99 in milliseconds
//   BOOTSTRAP TOPIC consume MESSAGES         messages per second with and without the group join, and the count

import java.io.*;
import java.util.*;
import java.util.regex.Pattern;
import org.apache.kafka.tools.*;

public class Tools {
  static final Pattern PRODUCED = Pattern.compile("([\\d.]+) records/sec.* (\\d+) ms 99th");

  public static void main(String[] args) throws Exception {
    Locale.setDefault(Locale.ROOT);
    var answers = System.out;
    for (var lines = new Scanner(System.in); lines.hasNextLine();) {
      var words = lines.nextLine().split(" ");
      var common = "--bootstrap-server " + words[0] + " --topic " + words[1] + " --num-records " + words[3];
      var output = new ByteArrayOutputStream();
      System.setOut(new PrintStream(output, true));
      if (words[2].equals("produce")) {
        // The small buffer keeps the producer's queueing delay out of the p99. It holds 16 batches.
        ProducerPerformance.main((common + " --record-size " + words[4] + " --throughput -1 --command-property acks=all"
            + " batch.size=65536 linger.ms=5 buffer.memory=1048576").split(" "));
        var found = PRODUCED.matcher(output.toString());
        if (!found.find()) throw new IllegalStateException(output.toString());
        answers.println(found.group(1) + " " + found.group(2));
      } else {
        ConsumerPerformance.main((common + " --hide-header --group " + UUID.randomUUID()).split(" "));
        var fields = output.toString().trim().split(", ");
        if (fields.length != 10) throw new IllegalStateException(output.toString());
        answers.println(fields[5] + " " + fields[9] + " " + fields[4]);
      }
    }
  }
}
