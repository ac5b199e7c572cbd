/**
 * `deno task benchmarks tiered-reads [ROUNDS] [MEGABYTES] [DELAY_MS] [MESSAGE_BYTES]`: kcat alternately reads a local
 * partition and an offloaded one from offset 0. The bucket is an S3 server behind a proxy that delays each request.
 *
 * @module
 */

// deno-lint-ignore-file no-console
import { startS3Server, whyNoS3Server } from "../../tests/helpers/world/mod.ts";
import { cpuTimeUsOf } from "../../tests/process_usage.ts";
import { kcat } from "../../tests/cluster/kcat.ts";
import {
  pause,
  requestOnce,
  type RunningCluster,
  stateOf,
  withCluster,
} from "../../tests/cluster/mod.ts";

const [rounds = 3, megabytes = 320, delayMs = 50, messageBytes = 10_000] = Deno.args.map(Number);
const SEGMENT_BYTES = 64_000_000;
const LINES: readonly string[] = Array(Math.ceil(32e6 / messageBytes)).fill(
  "x".repeat(messageBytes),
);
/** By default, librdkafka stops fetching for a second whenever it has buffered 100,000 messages or 64 MiB. */
const UNPAUSED = ["queued.min.messages=10000000", "queued.max.messages.kbytes=1000000"];

await main();

async function main(): Promise<void> {
  await using s3 = await startS3Server(whyNoS3Server("versitygw") ? "gofakes3" : "versitygw");
  const proxy = startProxy(Number(new URL(s3.endpoint).port));
  const environment = {
    ...s3.environment,
    AWS_ENDPOINT_URL_S3: `http://127.0.0.1:${proxy.port}`,
    WALRUS_BUCKET: "s3://backups",
    WALRUS_BACKUP_INTERVAL_MS: "5000",
    WALRUS_MONITOR_CHECK_MS: "500",
  };
  await withCluster(environment, (running) => measure(running, proxy), { nodes: 1 });
}

/** Delays and counts GET requests. */
function startProxy(serverPort: number): { port: number; requests: number } {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const proxy = { port: listener.addr.port, requests: 0 };
  const pass = async (from: Deno.TcpConn, to: Deno.TcpConn, isRequest: boolean) => {
    const memory = new Uint8Array(1024 * 1024);
    to.setNoDelay();
    for (let length; (length = await from.read(memory)) !== null;) {
      if (isRequest && new TextDecoder().decode(memory.subarray(0, 4)) === "GET ") {
        proxy.requests++;
        await pause(delayMs);
      }
      for (let at = 0; at < length;) at += await to.write(memory.subarray(at, length));
    }
  };
  const serve = async (client: Deno.TcpConn) => {
    using _ = client, server = await Deno.connect({ hostname: "127.0.0.1", port: serverPort });
    await Promise.race([pass(client, server, true), pass(server, client, false)]);
  };
  listener.unref();
  (async () => {
    for await (const client of listener) serve(client).catch(() => {});
  })();
  return proxy;
}

async function measure(
  { clientPorts: [port], nodes: [node] }: RunningCluster,
  proxy: { requests: number },
): Promise<void> {
  const topics = { disk: "backup.enable=false", bucket: "local.retention.bytes=0" };
  const count = megabytes * 1e6 / messageBytes;
  for (const [topic, setting] of Object.entries(topics)) {
    await requestOnce(port!, `REGISTER ${topic} segment.bytes=${SEGMENT_BYTES} ${setting}`);
    // The last sealed segment is not offloaded.
    for (let left = count + 2.2 * SEGMENT_BYTES / messageBytes; left > 0; left -= LINES.length) {
      await kcat(port!, ["-P", "-t", topic], LINES);
    }
  }
  const isOffloaded = async () => {
    const { sealed_segments: counts, segment_replicas: replicas } = await stateOf(port!, "bucket");
    const released = Object.keys(counts).filter((number) => replicas[number]!.length === 0);
    return released.reduce((sum, number) => sum + counts[number]!, 0) >= count;
  };
  while (!await isOffloaded()) await pause(500);
  await pause(6000); // until the backup is idle
  for (let round = 0; round < rounds; round++) {
    for (const topic of Object.keys(topics)) {
      const before = {
        ms: performance.now(),
        us: cpuTimeUsOf(node!.pid!),
        requests: proxy.requests,
      };
      const options = UNPAUSED.flatMap((option) => ["-X", option]);
      await kcat(port!, [
        "-C",
        "-t",
        topic,
        "-o",
        "0",
        "-c",
        `${count}`,
        "-q",
        "-f",
        "",
        ...options,
      ]);
      const rate = megabytes / (performance.now() - before.ms) * 1000;
      const seconds = (cpuTimeUsOf(node!.pid!) - before.us) / megabytes / 1000;
      console.log(
        `${topic.padEnd(6)} ${rate.toFixed(0).padStart(5)} MB/s, ${
          proxy.requests - before.requests
        } requests, ` +
          `${seconds.toFixed(1)} s of node CPU per GB`,
      );
    }
  }
}
