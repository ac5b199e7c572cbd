/**
 * Compares a node that stores terabytes of sealed segments with an empty node: startup time,
 * memory, and checkpoint size. It then restarts such a node on a full disk, and frees space by
 * deleting a topic. Exits with 1 if a goal is missed. The full disk is a tmpfs in a mount
 * namespace, which requires `unshare`.
 *
 * `deno task benchmarks terabytes [terabytes] [--only-start | --only-full-disk]`
 *
 * @module
 */

// deno-lint-ignore-file no-console

import * as fs from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { findFreePorts, launchOptions, LocalNode } from "../../tools/local/mod.ts";
import { beginWithSnapshot } from "../../raft/mod.ts";
import {
  bootstrapCluster,
  IdentityFile,
  newIdentity,
} from "../../server/cluster/membership/identity.ts";
import { BatchWriter } from "../../server/records/mod.ts";
import { encodeSnapshot, MetadataState } from "../../server/metadata/mod.ts";
import { segmentLogName } from "../../server/replication/segment/mod.ts";
import { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { openDisk } from "../../storage/disk/mod.ts";
import {
  CHECKPOINT_NAMES,
  coldFileGeneration,
  decodeCheckpoint,
} from "../../storage/layout/mod.ts";
import { crc32cByTables, openLogStore } from "../../storage/mod.ts";
import { silentLogger } from "../../world/mod.ts";
import { RealClock, RealNetwork, RealRandom } from "../../world/real/mod.ts";
import { type SealedLog, writeSealedLogs } from "../../tests/helpers/aged/mod.ts";
import { cpuTimeUsOf, peakBytesOf } from "../../tests/process_usage.ts";

const MIB = 1024 * 1024;
const TIMEOUT_MS = 300_000;
const GOALS = { peakMib: 300, extraStartSeconds: 2, checkpointShare: 0.03 };
const OLD = { partitions: 50, segmentBytes: 1e9, segmentEntries: 1e6 };
/** Number of partitions that receive batches round-robin, as they would from many producers. */
const LOAD = { partitions: 200, perRequest: 50, requests: 400, valueBytes: 8000 };
/** Initial free space on the disk that will be filled. */
const HEADROOM_BYTES = 100 * MIB;
/** The environment variable with the tmpfs path, which is set in the child process. */
const MOUNT_VARIABLE = "TERABYTES_MOUNT";

/**
 * Writes the data directory of a single-node cluster whose topic `old` has the given size in
 * terabytes.
 */
async function writeDirectory(directory: string, terabytes: number): Promise<void> {
  const disk = await openDisk({ directory });
  const clock = new RealClock();
  const random = new RealRandom();
  const identity = newIdentity(1, random);
  const state = new MetadataState();
  bootstrapCluster(identity, random);
  await new IdentityFile(disk, identity).save();
  const addresses = { raftHost: "", raftPort: 0, clientHost: "", clientPort: 0 };
  state.nodes.set(1, { id: 1, incarnation: identity.incarnation, nodeEpoch: "", ...addresses });
  const logs = addOldTopic(state, { terabytes, nowMs: Math.round(clock.wallMs()) });
  const store = await openLogStore({ disk, clock, random, crc: disk.crc32c });
  await beginWithSnapshot(store, {
    id: 1,
    snapshot: encodeSnapshot(state),
    clock,
    logger: silentLogger,
  });
  await store.close();
  await disk.close();
  if (logs.length > 0) console.log(`${terabytes} TB:`, await writeSealedLogs(directory, logs));
}

function addOldTopic(
  state: MetadataState,
  { nowMs, terabytes }: { nowMs: number; terabytes: number },
): SealedLog[] {
  const { partitions, segmentBytes: bytes, segmentEntries: count } = OLD;
  const logs: SealedLog[] = [];
  state.apply({
    kind: "createTopic",
    topic: "old",
    replicationFactor: 1,
    durability: null,
    firstSegment: 1,
    owner: "",
    settings: {},
    partitions: Array.from({ length: partitions }, () => ({ leader: 1, replicas: [1] })),
  }, []);
  const sealed = Math.round(terabytes * 1e12 / bytes / partitions);
  for (const { name, segments } of state.topics.get("old")!.partitions) {
    const open = segments.pop()!;
    for (let index = 0; index < sealed; index++) {
      const place = { number: index + 1, baseOffset: index * count };
      const times = { sealedMs: nowMs, timestampMsMax: nowMs };
      segments.push({ ...open, ...place, ...times, count, length: count, bytes });
      logs.push({ name: segmentLogName(name, place.number), positions: count, bytes });
    }
    segments.push({ ...open, number: sealed + 1, baseOffset: sealed * count });
  }
  return logs;
}

/** A node, with the operations that the measurements need. */
class MeasuredNode {
  readonly process: LocalNode;
  #onReady = () => {};

  constructor(readonly directory: string) {
    const [raftPort, clientPort] = findFreePorts(2) as [number, number];
    this.process = new LocalNode({
      nodeId: 1,
      dataDir: directory,
      raftPort,
      clientPort,
      environment: { WALRUS_SCRUB_BYTES_PER_SECOND: "0" },
      onLine: (line) => {
        if (line.includes("Ready in")) this.#onReady();
        if (line.includes("ERROR")) console.log(line);
      },
    });
  }

  /**
   * Returns the startup time in seconds, both as CPU time (largely independent of other load) and
   * as wall-clock time.
   */
  async start(): Promise<{ processor: number; clock: number }> {
    const startMs = performance.now();
    this.process.start();
    const isReady = await new Promise<boolean>((resolve) => {
      this.#onReady = () => resolve(true);
      this.process.exit.then(() => resolve(false));
    });
    if (!isReady) throw new Error("the node exited during startup");
    const clock = Math.round(performance.now() - startMs) / 1000;
    return { processor: cpuTimeUsOf(this.process.pid!) / 1e6, clock };
  }

  async request(method: string, path: string, body?: unknown): Promise<boolean> {
    const response = await fetch(`http://${this.process.clientAddress}/v1/${path}`, {
      method,
      headers: { "content-type": "application/json" },
      body: body === undefined ? null : JSON.stringify(body),
    });
    await response.arrayBuffer();
    return response.ok;
  }

  async create(name: string, options: object = {}): Promise<void> {
    if (!await this.request("POST", "topics", { name, ...options })) {
      throw new Error(`failed to create ${name}`);
    }
  }

  append(topic: string, bytes: number): Promise<boolean> {
    return this.request("POST", `topics/${topic}/messages`, [{ value: "x".repeat(bytes) }]);
  }

  /** Returns the number and size of the newest checkpoint, and the total size of the cold lists. */
  index(): { sequence: number; checkpointBytes: number; coldBytes: number } {
    const found = { sequence: 0, checkpointBytes: 0, coldBytes: 0 };
    for (const name of CHECKPOINT_NAMES) {
      const bytes = Deno.readFileSync(`${this.directory}/${name}`);
      const { sequence } = decodeCheckpoint(bytes, { name, crc: crc32cByTables })!;
      found.sequence = Math.max(found.sequence, sequence);
      found.checkpointBytes = Math.max(found.checkpointBytes, bytes.length);
    }
    for (const { name } of Deno.readDirSync(this.directory)) {
      if (coldFileGeneration(name) === null) continue;
      found.coldBytes += Deno.statSync(`${this.directory}/${name}`).size;
    }
    return found;
  }
}

/** Sends the load, and returns its size in bytes. */
async function produce(node: MeasuredNode): Promise<number> {
  const writer = new BatchWriter();
  const value = new Uint8Array(LOAD.valueBytes);
  writer.add({ offset: 0, timestampMs: Date.now(), key: null, value, headers: [] });
  const records = writer.finish({ crc32c: crc32cByTables, leaderEpoch: -1 });
  const address = { host: "127.0.0.1", port: node.process.options.clientPort };
  const connection = await new RealNetwork().connect(address, { timeoutMs: TIMEOUT_MS });
  const kafka = new KafkaConnection(connection);
  for (let request = 0; request < LOAD.requests; request++) {
    const partitionData = Array.from({ length: LOAD.perRequest }, (_, at) => (
      { index: (request * LOAD.perRequest + at) % LOAD.partitions, records }
    ));
    const topicData = [{ name: "new", partitionData }];
    const { responses } = await kafka.ask("Produce", 7, {
      acks: -1,
      timeoutMs: TIMEOUT_MS,
      topicData,
    });
    const rejected = responses[0]!.partitionResponses.find(({ errorCode }) => errorCode !== 0);
    if (rejected !== undefined) {
      throw new Error(`a batch was rejected with error code ${rejected.errorCode}`);
    }
  }
  connection.close();
  return LOAD.requests * LOAD.perRequest * records.length;
}

async function measure(terabytes: number) {
  const folder = await Deno.makeTempDir({ prefix: "walrus_terabytes_" });
  const node = new MeasuredNode(`${folder}/data`);
  try {
    await writeDirectory(node.directory, terabytes);
    const startSeconds = await node.start();
    const pid = node.process.pid!;
    const startPeakMib = Math.ceil(peakBytesOf(pid) / MIB);
    await node.create("new", { partitions: LOAD.partitions });
    const before = node.index();
    const sentBytes = await produce(node);
    const after = node.index();
    const indexBytes = (after.sequence - before.sequence) * after.checkpointBytes +
      after.coldBytes - before.coldBytes;
    const peakMib = Math.ceil(peakBytesOf(pid) / MIB);
    const descriptors = [...Deno.readDirSync(`/proc/${pid}/fd`)].length;
    await node.process.kill();
    const result = {
      terabytes,
      startSeconds,
      startAfterKillSeconds: await node.start(),
      startPeakMib,
      peakMib,
      descriptors,
      checkpoints: after.sequence - before.sequence,
      checkpointShare: Number((indexBytes / sentBytes).toPrecision(2)),
    };
    console.log(result);
    return result;
  } finally {
    await node.process.kill();
    await Deno.remove(folder, { recursive: true });
  }
}

/**
 * Fills the disk and restarts the node. Returns whether the node accepts messages again after a
 * topic deletion.
 */
async function isFreedAfterRestart(mount: string, terabytes: number): Promise<boolean> {
  const node = new MeasuredNode(`${mount}/data`);
  try {
    await writeDirectory(node.directory, terabytes);
    await node.start();
    await node.create("filler", { settings: { "segment.bytes": 8 * MIB } });
    await node.create("orders");
    const { bavail, blocks, bsize } = fs.statfsSync(mount);
    const args = ["-o", `remount,size=${(blocks - bavail) * bsize + HEADROOM_BYTES}`, mount];
    if (!(await new Deno.Command("mount", { args }).output()).success) {
      throw new Error("can't remount");
    }
    for (let refusals = 0; refusals < 5;) {
      refusals = await node.append("filler", 500_000) ? 0 : refusals + 1;
      if (refusals > 0) await delay(600);
    }
    console.log(`the disk is full, with ${fs.statfsSync(mount).bavail * bsize} bytes free`);
    await node.process.stop({ timeoutMs: TIMEOUT_MS });
    await node.start();
    for (let attempt = 0; attempt < 100; attempt++) {
      const isDeleted = await node.request("DELETE", "topics/filler") ||
        !await node.request("GET", "topics/filler");
      if (isDeleted && await node.append("orders", 500_000)) return true;
      await delay(300);
    }
    return false;
  } finally {
    await node.process.kill();
  }
}

/** Runs this script in a child process with a private tmpfs. */
async function isFreedInNamespace(terabytes: number): Promise<boolean> {
  const mount = await Deno.makeTempDir({ prefix: "walrus_terabytes_" });
  const { args, program } = launchOptions(undefined, import.meta.filename!);
  const shell = `mount -t tmpfs -o size=4g none "$${MOUNT_VARIABLE}" && exec "$@"`;
  const { success } = await new Deno.Command("unshare", {
    args: [
      Deno.uid() === 0 ? "-m" : "-rm",
      "sh",
      "-c",
      shell,
      "sh",
      program,
      ...args,
      `${terabytes}`,
    ],
    env: { [MOUNT_VARIABLE]: mount },
  }).spawn().status;
  await Deno.remove(mount);
  return success;
}

async function main(): Promise<number> {
  const terabytes = Number(Deno.args.find((arg) => !arg.startsWith("--")) ?? 20);
  const mount = Deno.env.get(MOUNT_VARIABLE);
  if (mount !== undefined) return await isFreedAfterRestart(mount, terabytes) ? 0 : 1;
  const goals: Record<string, boolean> = {};
  if (!Deno.args.includes("--only-full-disk")) {
    const empty = await measure(0);
    const aged = await measure(terabytes);
    const secondsMax = 2 * empty.startSeconds.processor + GOALS.extraStartSeconds;
    goals[`memory ≤ ${GOALS.peakMib} MiB`] = aged.peakMib <= GOALS.peakMib;
    goals[`start ≤ ${secondsMax.toFixed(2)} s of CPU time`] =
      aged.startSeconds.processor <= secondsMax;
    goals[`checkpoint bytes per byte ≤ ${GOALS.checkpointShare}`] = aged.checkpoints > 0 &&
      aged.checkpointShare <= GOALS.checkpointShare;
  }
  if (!Deno.args.includes("--only-start")) {
    goals["a deletion frees a full disk after a restart"] = await isFreedInNamespace(terabytes);
  }
  for (const [goal, isMet] of Object.entries(goals)) console.log(isMet ? "met   " : "MISSED", goal);
  return Object.values(goals).includes(false) ? 1 : 0;
}

Deno.exit(await main());
