/**
 * The main rows: Java producers send keyed messages to many partitions, while a consumer group
 * reads the tail, or before a new consumer replays the topic. The clients have their default
 * settings.
 *
 * @module
 */

import { getPriority, setPriority } from "node:os";
import { pause } from "../../../tests/cluster/mod.ts";
import { deviceBytesWritten, jvmCompilersOf } from "../../../tests/process_usage.ts";
import { MEMORY, metered, type Row, type Turn } from "../row.ts";

/** The names of the values that these rows record. */
export const VALUES = {
  rate: "messages/s",
  p99: "end-to-end p99 ms",
  p50: "end-to-end p50 ms",
  overallP99: "p99 of all turns, ms",
  overallP50: "p50 of all turns, ms",
  seconds: "duration of a turn, s",
  cpu: "µs per message",
  memory: MEMORY,
  written: "device bytes per byte",
  collections: "full GCs/s",
  compiler: "JVM compiler, % of CPU",
} as const;

/**
 * Matches a shape: `PARTITIONS:RATE:PRODUCERS:CONSUMERS`. The rate is `full`, or in messages per
 * second.
 */
export const SHAPE = /^([1-9]\d*):(full|[1-9]\d*):([1-9]\d*):([1-9]\d*)$/;

const PROGRAM = new URL("./Everyday.java", import.meta.url);
const VALUE_BYTES = 1000;
/** Size of the replayed topic, per second of a turn. */
const REPLAY_MESSAGES_PER_SECOND = 50_000;
/** The rate of the light client, in messages per second. */
const LIGHT_RATE = 200;
const WARM_UP_NICE = -15;
/** The producers of the OpenMessaging Benchmark. */
const TUNED = ["no-keys", "linger.ms=1", "batch.size=131072"];

type Options = Pick<Row, "disk" | "goals" | "hasTls" | "isPinned" | "nodes" | "peers" | "timing">;

/** Returns the row for a {@link SHAPE}. Each node stores a replica of every partition. */
export function everyday(
  shape: string,
  { isTuned, ...options }: Options & { isTuned?: boolean } = {},
): Row {
  const [, partitions, rate, producers, consumers] = SHAPE.exec(shape)!;
  return {
    title: [
      `${partitions} partitions, ${rate === "full" ? "full rate" : `${rate} messages/s`}`,
      `${producers} producers, a group of ${consumers}`,
      options.nodes && `${options.nodes} nodes`,
      options.disk && `the disk ${options.disk}`,
      options.hasTls && "TLS",
      options.isPinned && "pinned",
      isTuned && TUNED.join(", "),
    ].filter(Boolean).join(", "),
    peers: ["kafka"],
    java: PROGRAM,
    compared: [rate === "full" ? VALUES.rate : VALUES.overallP99, VALUES.cpu],
    ...options,
    async prepare({ java, server }) {
      const tls = server.authority === undefined ? [] : [
        "security.protocol=SSL",
        "ssl.truststore.type=PEM",
        `ssl.truststore.location=${server.authority}`,
      ];
      const sizes = [partitions!, server.ports.length, producers!, consumers!, VALUE_BYTES];
      await java.ask(server, "open", ...sizes, ...isTuned ? TUNED : ["keys"], ...tls);
    },
    load: (turn) => produceAndConsume(turn, rate === "full" ? 0 : Number(rate)),
    ...rate !== "full" && { finish: keepOverallLatency },
  };
}

/**
 * Adds a light producer and consumer, on a topic of their own. The latency is theirs, and the rate
 * is that of `heavy`.
 */
export function withLightClient(heavy: Row): Row {
  return {
    ...heavy,
    title: `${LIGHT_RATE} messages/s beside ${heavy.title}`,
    hasSecondJava: true,
    compared: [VALUES.overallP99, VALUES.rate, VALUES.cpu],
    async prepare(turn) {
      await heavy.prepare!(turn);
      const { secondJava, server } = turn;
      await secondJava.ask(
        server,
        "open",
        1,
        server.ports.length,
        1,
        1,
        VALUE_BYTES,
        "keys",
        "group.id=light",
      );
    },
    async load(turn) {
      const { secondJava, seconds, server } = turn;
      const keep: Turn["keep"] = (name, value) => {
        if (name !== VALUES.p50 && name !== VALUES.p99) turn.keep(name, value);
      };
      const [[, , p50Ms, p99Ms]] = await Promise.all([
        secondJava.ask(server, "run", LIGHT_RATE, seconds, Math.ceil(LIGHT_RATE * seconds)),
        heavy.load({ ...turn, keep }),
      ]);
      turn.keep(VALUES.p50, p50Ms!);
      turn.keep(VALUES.p99, p99Ms!);
    },
    finish: (turn) => keepOverallLatency({ ...turn, java: turn.secondJava }),
  };
}

/** The median of the turns' percentiles would hide a stall that occurs in few turns. */
async function keepOverallLatency({ java, keep, round, server }: Turn): Promise<void> {
  const [p50Ms, p99Ms] = await java.ask(server, "percentiles", round);
  keep(VALUES.overallP50, p50Ms!);
  keep(VALUES.overallP99, p99Ms!);
}

/**
 * Returns a row in which new consumers read a topic from its start. Two producers fill the topic
 * once.
 */
export function replay(partitions: number, options: Omit<Options, "hasTls">): Row {
  return {
    title: `${partitions} partitions, a new consumer reads from the start`,
    java: PROGRAM,
    compared: [VALUES.rate, VALUES.cpu],
    ...options,
    async prepare({ java, seconds, server }) {
      const producers = 2;
      const consumers = 0;
      const replicas = server.ports.length;
      await java.ask(
        server,
        "open",
        partitions,
        replicas,
        producers,
        consumers,
        VALUE_BYTES,
        "keys",
      );
      await java.ask(server, "fill", Math.ceil(REPLAY_MESSAGES_PER_SECOND * seconds));
    },
    async load(turn) {
      const run = () => turn.java.ask(turn.server, "replay", turn.seconds);
      await (turn.round === 0 ? warmUp(turn, run) : measure(turn, run));
    },
  };
}

async function produceAndConsume(turn: Turn, rate: number): Promise<void> {
  const { dir, java, keep, seconds, server } = turn;
  const nodes = server.ports.length;
  const messagesMax = Math.floor(turn.diskBytesPerSecondMax * seconds / nodes / VALUE_BYTES);
  const run = () => java.ask(server, "run", rate, seconds, messagesMax);
  if (turn.round === 0) return await warmUp(turn, run);
  const beforeBytes = deviceBytesWritten(dir);
  const [count, , p50Ms, p99Ms] = await measure(turn, run);
  keep(VALUES.p50, p50Ms!);
  keep(VALUES.p99, p99Ms!);
  if (beforeBytes === null) return;
  await turn.untilQuiet();
  keep(VALUES.written, (deviceBytesWritten(dir)! - beforeBytes) / (count! * VALUE_BYTES * nodes));
}

async function warmUp(turn: Turn, run: () => Promise<unknown>): Promise<void> {
  prioritizeCompilers(turn, WARM_UP_NICE);
  // The disk budget assumes that no warm-up turn ends early.
  await Promise.all([run(), pause(1000 * turn.seconds)]);
  prioritizeCompilers(turn, getPriority());
}

/**
 * Records the rate and the resource usage. Returns the response of `run`, which starts with
 * messages and seconds.
 */
async function measure(turn: Turn, run: () => Promise<number[]>): Promise<number[]> {
  const { keep, server } = turn;
  const nodes = server.ports.length;
  const compilerUs = () => server.pids.flatMap(jvmCompilersOf).reduce((sum, { us }) => sum + us, 0);
  const before = { collections: server.fullCollections!(), compilerUs: compilerUs() };
  const { mib, result, us } = await metered(turn, run);
  const [count, elapsed] = result;
  keep(VALUES.seconds, elapsed!);
  keep(VALUES.rate, count! / elapsed!);
  // A long-running broker compiles almost nothing, so this time does not count against Kafka.
  const compiledUs = Math.max(0, compilerUs() - before.compilerUs);
  keep(VALUES.cpu, (us - compiledUs) / count!);
  keep(VALUES.memory, mib);
  keep(VALUES.collections, (server.fullCollections!() - before.collections) / nodes / elapsed!);
  if (before.compilerUs > 0) keep(VALUES.compiler, 100 * compiledUs / us);
  return result;
}

/**
 * Sets the nice value of the JVMs' compiler threads. On a saturated host, they otherwise get little
 * CPU time.
 */
function prioritizeCompilers({ java, server }: Turn, nice: number): void {
  for (const { id } of [java.pid, ...server.pids].flatMap(jvmCompilersOf)) {
    try {
      setPriority(id, nice);
    } catch {
      // Only root may raise a priority. The compiler's reported share shows if the warm-up was too
      // short.
    }
  }
}
