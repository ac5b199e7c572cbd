// Share consumers that crash, throw, stop or are slow, and a supervisor that restarts them.
//   Workers BOOTSTRAP SCENARIO        runs a scenario; exits with 0 if every good (non-poison) job was finished
//   Workers BOOTSTRAP SCENARIO NAME   runs one instance of a crashing worker; used by the supervisor
// A job is finished when its handler has returned and the server has not rejected its acknowledgement.

import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.function.IntPredicate;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.*;

public class Workers {
  static final int JOBS = 100, POISON = 40, STARTS_MAX = 20, CRASHED = 9;
  /** Idle time after which a worker exits. A worker waits this long only if the server has dropped jobs. */
  static final long IDLE_MS = Long.getLong("idleMs", 120_000);

  enum Fault { CRASHES, THROWS, STOPS, IS_SLOW }

  /** `commitsEach`: whether the worker commits after each job instead of after each poll. */
  record Scenario(Fault fault, boolean commitsEach, int partitions) {
    boolean hasPoison() { return fault == Fault.CRASHES || fault == Fault.THROWS; }
  }

  static final Map<String, Scenario> SCENARIOS = Map.of(
    "crashes", new Scenario(Fault.CRASHES, true, 1),
    "crashes-in-batch", new Scenario(Fault.CRASHES, false, 3),
    "throws", new Scenario(Fault.THROWS, true, 1),
    "stops", new Scenario(Fault.STOPS, true, 1),
    "slow", new Scenario(Fault.IS_SLOW, false, 1));

  static class PoisonException extends RuntimeException {}

  static String bootstrap, name;
  static Scenario scenario;

  public static void main(String[] args) throws Exception {
    bootstrap = args[0];
    scenario = SCENARIOS.get(args[1]);
    name = args.length > 2 ? args[2] : args[1] + System.nanoTime();
    if (args.length > 2) {
      work(job -> { System.out.println(job); return false; });
      return;
    }
    fill();
    var finished = new TreeSet<Integer>();
    int good = scenario.hasPoison() ? JOBS - 1 : JOBS, starts = 0;
    IntPredicate onFinished = job -> finished.add(job) && finished.size() == good;
    for (boolean goesOn = true; goesOn && finished.size() < good && starts < STARTS_MAX; starts++) {
      goesOn = scenario.fault == Fault.CRASHES ? workInProcess(args[1], onFinished) : work(onFinished);
    }
    System.out.println(finished.size() + " of " + good + " good jobs finished, in " + starts + " starts");
    System.exit(finished.size() == good ? 0 : 1);
  }

  static void fill() throws Exception {
    Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap);
    var group = new ArrayList<>(List.of(
      new ConfigEntry("share.auto.offset.reset", "earliest"),
      // A crashed member retains its partitions until its session expires.
      new ConfigEntry("share.session.timeout.ms", "6000"),
      new ConfigEntry("share.heartbeat.interval.ms", "1000")));
    // Only the slow worker's locks should expire. One minute is Kafka's maximum lock duration.
    group.add(new ConfigEntry("share.record.lock.duration.ms", scenario.fault == Fault.IS_SLOW ? "1000" : "60000"));
    try (var admin = Admin.create(settings)) {
      admin.createTopics(List.of(new NewTopic(name, Optional.of(scenario.partitions), Optional.empty()))).all().get();
      var changes = group.stream().map(entry -> new AlterConfigOp(entry, AlterConfigOp.OpType.SET)).toList();
      admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, name), changes)).all().get();
    }
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      for (int job = 0; job < JOBS; job++) {
        producer.send(new ProducerRecord<>(name, job % scenario.partitions, null, "" + job));
      }
    }
  }

  /** Runs `work` in a separate process. */
  static boolean workInProcess(String scenarioName, IntPredicate onFinished) throws Exception {
    var worker = new ProcessBuilder(
      "java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-DidleMs=" + IDLE_MS,
      "-cp", System.getProperty("java.class.path"), "Workers", bootstrap, scenarioName, name
    ).redirectError(ProcessBuilder.Redirect.INHERIT).start();
    try (var lines = new BufferedReader(new InputStreamReader(worker.getInputStream()))) {
      for (String line; (line = lines.readLine()) != null;) {
        if (onFinished.test(Integer.parseInt(line))) return false;
      }
      return worker.waitFor() == CRASHED;
    } finally {
      worker.destroyForcibly();
    }
  }

  /** Runs one worker instance. `onFinished` returns whether all jobs are finished. Returns whether to restart. */
  static boolean work(IntPredicate onFinished) throws Exception {
    Map<String, Object> settings =
      Map.of("bootstrap.servers", bootstrap, "group.id", name, "share.acknowledgement.mode", "explicit");
    try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(name));
      var unconfirmed = new ArrayList<Integer>();
      int handled = 0;
      for (long lastMs = System.currentTimeMillis(); System.currentTimeMillis() < lastMs + IDLE_MS;) {
        for (var record : consumer.poll(Duration.ofMillis(200))) {
          int job = Integer.parseInt(record.value());
          handle(job);
          consumer.acknowledge(record);
          unconfirmed.add(job);
          if (scenario.commitsEach && commit(consumer, unconfirmed, onFinished)) return false;
          if (scenario.fault == Fault.STOPS && ++handled == 10) return true;
          lastMs = System.currentTimeMillis();
        }
        if (commit(consumer, unconfirmed, onFinished)) return false;
      }
      return false;
    } catch (PoisonException error) {
      return true; // the consumer has closed gracefully
    }
  }

  static void handle(int job) throws InterruptedException {
    if (scenario.fault == Fault.IS_SLOW) Thread.sleep(30);
    if (job == POISON && scenario.fault == Fault.CRASHES) Runtime.getRuntime().halt(CRASHED);
    if (job == POISON && scenario.fault == Fault.THROWS) throw new PoisonException();
  }

  /** Returns whether all jobs are finished. */
  static boolean commit(ShareConsumer<?, ?> consumer, List<Integer> jobs, IntPredicate onFinished) {
    if (jobs.isEmpty()) return false;
    var confirmed = new HashSet<Integer>();
    consumer.commitSync().forEach((partition, error) -> {
      // After a timeout, the server may have stored the acknowledgement. In that case the job is never redelivered.
      if (error.isEmpty() || error.get() instanceof RetriableException) confirmed.add(partition.partition());
    });
    boolean isComplete = false;
    for (int job : jobs) if (confirmed.contains(job % scenario.partitions)) isComplete |= onFinished.test(job);
    jobs.clear();
    return isComplete;
  }
}
