/**
 * The main rows: Java producers send keyed messages to many partitions, while a consumer group reads the tail. The
 * clients have their default settings.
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
  cpu: "µs per message",
  memory: MEMORY,
  written: "device bytes per byte",
  collections: "full GCs/s",
  compiler: "JVM compiler, % of CPU",
} as const;

/** Matches a shape: `PARTITIONS:RATE:PRODUCERS:CONSUMERS`. The rate is `full`, or in messages per second. */
export const SHAPE = /^([1-9]\d*):(full|[1-9]\d*):([1-9]\d*):([1-9]\d*)$/;

const VALUE_BYTES = 1000;
const WARM_UP_NICE = -15;
/** The producers of the OpenMessaging Benchmark. */
const TUNED = ["no-keys", "linger.ms=1", "batch.size=131072"];

/** Returns the row for a {@link SHAPE}. Each node stores a replica of every partition. */
export function everyday(
  shape: string,
  { isTuned, ...options }: Pick<Row, "goals" | "hasTls" | "nodes" | "peers"> & {
    isTuned?: boolean;
  } = {},
): Row {
  const [, partitions, rate, producers, consumers] = SHAPE.exec(shape)!;
  return {
    title: [
      `${partitions} partitions, ${rate === "full" ? "full rate" : `${rate} messages/s`}`,
      `${producers} producers, a group of ${consumers}`,
      options.nodes && `${options.nodes} nodes`,
      options.hasTls && "TLS",
      isTuned && TUNED.join(", "),
    ].filter(Boolean).join(", "),
    peers: ["kafka"],
    java: new URL("./Everyday.java", import.meta.url),
    compared: [rate === "full" ? VALUES.rate : VALUES.p99, VALUES.cpu],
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
    load: (turn) => load(turn, rate === "full" ? 0 : Number(rate)),
  };
}

async function load(turn: Turn, rate: number): Promise<void> {
  const { dir, java, keep, seconds, server } = turn, nodes = server.ports.length;
  const messagesMax = Math.floor(turn.diskBytesMax / nodes / VALUE_BYTES);
  const run = () => java.ask(server, "run", rate, seconds, messagesMax);
  if (turn.round === 0) {
    prioritizeCompilers(turn, WARM_UP_NICE);
    // The disk budget assumes that no warm-up turn ends early.
    await Promise.all([run(), pause(1000 * seconds)]);
    prioritizeCompilers(turn, getPriority());
    return;
  }
  const compilerUs = () => server.pids.flatMap(jvmCompilersOf).reduce((sum, { us }) => sum + us, 0);
  const before = {
    bytes: deviceBytesWritten(dir),
    collections: server.fullCollections!(),
    compilerUs: compilerUs(),
  };
  const { mib, result: [count, elapsed, p50Ms, p99Ms], us } = await metered(turn, run);
  keep(VALUES.rate, count! / elapsed!);
  keep("end-to-end p50 ms", p50Ms!);
  keep(VALUES.p99, p99Ms!);
  // A long-running broker compiles almost nothing, so this time does not count against Kafka.
  const compiledUs = Math.max(0, compilerUs() - before.compilerUs);
  keep(VALUES.cpu, (us - compiledUs) / count!);
  keep(VALUES.memory, mib);
  keep(VALUES.collections, (server.fullCollections!() - before.collections) / nodes / elapsed!);
  if (before.compilerUs > 0) keep(VALUES.compiler, 100 * compiledUs / us);
  if (before.bytes === null) return;
  await turn.untilQuiet();
  keep(VALUES.written, (deviceBytesWritten(dir)! - before.bytes) / (count! * VALUE_BYTES * nodes));
}

/** Sets the nice value of the JVMs' compiler threads. On a saturated host, they otherwise get little CPU time. */
function prioritizeCompilers({ java, server }: Turn, nice: number): void {
  for (const { id } of [java.pid, ...server.pids].flatMap(jvmCompilersOf)) {
    try {
      setPriority(id, nice);
    } catch {
      // Only root may raise a priority. The compiler's reported share shows if the warm-up was too short.
    }
  }
}
