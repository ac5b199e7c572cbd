/**
 * Runs one node with a bucket in a cgroup, under full load from well-behaved Kafka clients. Fails
 * if the kernel kills the node, or if a client fails. Requires kcat, and write access to the cgroup
 * file system.
 *
 * `deno task benchmarks memory-limit [limit in MiB] [seconds]`
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { findFreePorts, LocalNode } from "../../tools/local/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import { MemoryCgroup } from "../../tests/memory_cgroup.ts";

const MIB = 1024 * 1024;
const SAMPLE_MS = 50;
const TIMEOUT_MS = 120_000;
/** The exit code of `timeout` when the command times out. */
const TIMED_OUT = 124;

/** The topics. Each has its own producers, and consumer groups that read all its messages. */
const TOPICS = [
  { name: "small", partitions: 500, bytes: 100, producers: 2, groups: 1, flags: "" },
  {
    name: "batches",
    partitions: 12,
    bytes: 1000,
    producers: 6,
    groups: 3,
    flags: "-X linger.ms=100",
  },
  { name: "zstd", partitions: 12, bytes: 1000, producers: 1, groups: 1, flags: "-z zstd" },
  { name: "long", partitions: 2, bytes: 8e6, producers: 2, groups: 4, flags: "" },
  { name: "table", partitions: 4, bytes: 200, producers: 1, groups: 1, flags: "-K :" },
] as const;

async function main(): Promise<void> {
  const [limitMib = 512, seconds = 60] = Deno.args.map(Number);
  const cgroup = MemoryCgroup.create(limitMib * MIB);
  if (cgroup === null) throw new Error("failed to create a cgroup: run this as root");
  const folder = await Deno.makeTempDir({ prefix: "memory_limit_" });
  await Deno.mkdir(`${folder}/bucket`);
  const [raftPort, clientPort] = findFreePorts(2) as [number, number];
  const node = new LocalNode({
    nodeId: 1,
    dataDir: `${folder}/node`,
    raftPort,
    clientPort,
    namespace: { host: "127.0.0.1", joinHost: "127.0.0.1", prefix: cgroup.wrap([]) },
    environment: {
      WALRUS_BUCKET: `file://${folder}/bucket`,
      WALRUS_BACKUP_INTERVAL_MS: "5000",
      WALRUS_LOG_SEGMENT_BYTES: `${64 * MIB}`,
      WALRUS_MONITOR_CHECK_MS: "2000",
      WALRUS_GROUP_INITIAL_REBALANCE_DELAY_MS: "0",
    },
    onLine: (line) => /WARN|ERROR|Memory budget/.test(line) && console.log(line),
  });

  /**
   * Runs a shell command in which `$KCAT` is stopped at the end of the load. Returns whether it ran
   * until then.
   */
  async function runClient(command: string): Promise<boolean> {
    const kcat = `timeout ${seconds} kcat -b ${node.clientAddress} -X message.max.bytes=16000000 ` +
      "-X queue.buffering.max.kbytes=32768";
    const { code, stderr } = await new Deno.Command("sh", {
      args: ["-c", command],
      env: { KCAT: kcat },
      stdout: "null",
    }).output();
    const errors = new TextDecoder().decode(stderr).split("\n").filter((line) =>
      /FAIL|ERROR|failed/.test(line) && !line.includes("Program terminated")
    );
    if (errors.length > 0) console.log(`${command}: ${errors[0]}`);
    return code === TIMED_OUT && errors.length === 0;
  }

  async function startClients(): Promise<Promise<boolean>[]> {
    const commands: string[] = [];
    for (const { bytes, flags, groups, name, partitions, producers } of TOPICS) {
      const settings = name === "table"
        ? { "cleanup.policy": "compact" }
        : { "local.retention.bytes": 64 * MIB };
      const created = await fetch(`http://${node.clientAddress}/v1/topics`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ name, partitions, settings }),
      });
      const text = await created.text();
      if (!created.ok) throw new Error(`failed to create ${name}: ${text}`);
      const lines = Array.from(
        { length: Math.ceil(16e6 / bytes) },
        (_, key) => `${key}:`.padEnd(bytes, "x"),
      );
      await Deno.writeTextFile(`${folder}/${name}`, `${lines.join("\n")}\n`);
      const input = `while cat ${folder}/${name}; do :; done`;
      for (let i = 0; i < producers; i++) {
        commands.push(`${input} | $KCAT -P -t ${name} -X enable.idempotence=true ${flags}`);
      }
      for (let i = 0; i < groups; i++) {
        commands.push(`$KCAT -G ${name}-${i} -o beginning -f '' ${name}`);
      }
    }
    return commands.map(runClient);
  }

  async function metricsOrNull(): Promise<Record<string, number> | null> {
    try {
      await using client = await WalrusClient.connect(node.clientAddress);
      return await client.http<Record<string, number>>("GET /v1/metrics");
    } catch {
      return null;
    }
  }

  let peakBytes = 0;
  const sampler = setInterval(
    () => peakBytes = Math.max(peakBytes, cgroup.anonymousBytes),
    SAMPLE_MS,
  );
  try {
    node.start();
    await node.ready({ timeoutMs: TIMEOUT_MS });
    const failed = (await Promise.all(await startClients())).filter((isDone) => !isDone).length;
    const metrics = await metricsOrNull();
    console.log({
      limitMib,
      peakMib: Math.ceil(peakBytes / MIB),
      oomKills: cgroup.oomKills,
      failedClients: failed,
      appendedMib: Math.floor(
        (metrics?.["walrus_produced_bytes_total"] ?? 0) / MIB,
      ),
    });
    Deno.exitCode = Number(metrics === null || cgroup.oomKills > 0 || failed > 0);
  } finally {
    clearInterval(sampler);
    await node.stop({ timeoutMs: TIMEOUT_MS });
    cgroup.remove();
    await Deno.remove(folder, { recursive: true });
  }
}

await main();
