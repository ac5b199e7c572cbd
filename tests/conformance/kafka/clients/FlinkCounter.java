// Counts the records of "input" by the last character of their key, and writes each count to "counts" exactly once.
// Usage: FlinkCounter BOOTSTRAP DIRECTORY SINK_ID [SAVEPOINT]. When DIRECTORY/stop exists, it stops with a savepoint, and
// prints its path. It commits no offsets, so only the savepoint has its position.
import java.nio.file.*;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.*;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.Collector;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.producer.ProducerRecord;

public class FlinkCounter implements KafkaRecordDeserializationSchema<Tuple2<String, Long>> {
  public static void main(String[] args) throws Exception {
    // Flink's threads would keep the process alive.
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> fail(error));
    var settings = new Configuration();
    settings.setString("restart-strategy.type", "none");
    settings.setString("pekko.ask.timeout", "2 min");
    settings.setString("io.tmp.dirs", args[1]);
    settings.setString("execution.state-recovery.ignore-unclaimed-state", "true"); // --allowNonRestoredState
    if (args.length > 3) settings.setString("execution.state-recovery.path", args[3]);
    var source = KafkaSource.<Tuple2<String, Long>>builder().setBootstrapServers(args[0]).setTopics("input")
        .setProperty("isolation.level", "read_committed").setDeserializer(new FlinkCounter()).build();
    var sink = KafkaSink.<Tuple2<String, Long>>builder().setBootstrapServers(args[0])
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE).setTransactionalIdPrefix("counter")
        .setProperty("transaction.timeout.ms", "600000")
        .setRecordSerializer((count, context, time) -> {
          // The sink prints the progress, because Flink refuses a savepoint until the sink has started.
          System.out.println("counted");
          return new ProducerRecord<>("counts", count.f0.getBytes(), ("" + count.f1).getBytes());
        })
        .build();
    var flink = StreamExecutionEnvironment.createLocalEnvironment(1, settings).enableCheckpointing(Integer.MAX_VALUE);
    flink.fromSource(source, WatermarkStrategy.noWatermarks(), "input").uid("source")
        .keyBy(count -> count.f0, Types.STRING).sum(1).uid("sum").sinkTo(sink).uid(args[2]);
    var job = flink.executeAsync();
    job.getJobExecutionResult().exceptionally(FlinkCounter::fail);
    while (!Files.deleteIfExists(Path.of(args[1], "stop"))) Thread.sleep(100);
    // No periodic checkpoint is due, so the savepoint has a transaction, as that of a busy job does.
    System.out.println(job.stopWithSavepoint(false, "file://" + args[1], SavepointFormatType.CANONICAL).get());
    System.exit(0);
  }

  static <T> T fail(Throwable error) {
    error.printStackTrace();
    Runtime.getRuntime().halt(1);
    return null;
  }

  public void deserialize(ConsumerRecord<byte[], byte[]> record, Collector<Tuple2<String, Long>> out) {
    out.collect(Tuple2.of(new String(record.key(), record.key().length - 1, 1), 1L));
  }

  public TypeInformation<Tuple2<String, Long>> getProducedType() {
    return Types.TUPLE(Types.STRING, Types.LONG);
  }
}
