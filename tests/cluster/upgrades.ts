/**
 * Upgrades real nodes, while transactions, a queue, text clients and a backup use them.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { WalrusClient } from "../../client/mod.ts";
import { readRestorePoint } from "../../server/features/backup/mod.ts";
import { Backup } from "../../server/features/backup/restore/mod.ts";
import { crc32cByTables as crc32c } from "../../storage/mod.ts";
import type { LocalNode } from "../../tools/local/mod.ts";
import { sha256Of } from "../../world/mod.ts";
import { DirectoryStore } from "../../world/real/directory_store.ts";
import { RealClock } from "../../world/real/mod.ts";
import { Copies } from "../checkers/copies.ts";
import { WORKING_TREE } from "../compatibility/builds.ts";
import { NEXT_FORMAT } from "../compatibility/next_build.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder } from "../helpers/world/mod.ts";
import {
  assertNothingLost,
  clientSource,
  loadTopics,
  pause,
  PYTHON,
  type RunningCluster,
  startProgram,
  STOP_TIMEOUT_MS,
  until,
  withCluster,
} from "./mod.ts";

/** Matches the rejection of the next build's feature before the finalization. */
export const NOT_FINALIZED: RegExp = new RegExp(
  `needs metadata version ${NEXT_FORMAT}, .* run: walrus cli upgrade finalize`,
);
const TOO_NEW = new RegExp(
  `has metadata version ${NEXT_FORMAT}, .* upgrade this node. The data was not changed`,
);
/** The topics that `copier.py` writes. */
const OUTPUTS = ["left", "right"] as const;
const TRANSACTION_TIMEOUT_MS = 120_000;
const FEED_MS = 50;

/** A cluster with a bucket. */
export interface UpgradedCluster extends RunningCluster {
  readonly bucket: DirectoryStore;
}

/**
 * Runs a test on a cluster of the source tree `root`. Segments are small, and the backup runs every
 * second.
 */
export function withClusterOf(
  root: string,
  test: (running: UpgradedCluster) => Promise<void>,
): Promise<void> {
  return inFolder((folder) => {
    const bucket = new DirectoryStore(folder);
    const environment = {
      WALRUS_BUCKET: bucket.url,
      WALRUS_BACKUP_INTERVAL_MS: "1000",
      WALRUS_MAX_SEGMENT_ENTRIES: "100",
      WALRUS_GROUP_INITIAL_REBALANCE_DELAY_MS: "0",
    };
    const options = { script: `${root}/main.ts` };
    return withCluster(environment, (running) => test({ ...running, bucket }), options);
  });
}

/** Shuts a node down gracefully. Its next start runs the source tree `root`. */
export async function install(node: LocalNode, root: string): Promise<void> {
  if (node.isRunning) assert.equal((await node.stop({ timeoutMs: STOP_TIMEOUT_MS })).code, 0);
  node.options.script = `${root}/main.ts`;
}

/**
 * UP4. Asserts that the working tree refuses the node's directory, and changes none of its
 * files.
 */
export async function assertRefused(
  { logOf }: RunningCluster,
  node: LocalNode,
): Promise<void> {
  const { dataDir, nodeId } = node.options;
  const digests = () =>
    [...Deno.readDirSync(dataDir)]
      .map(({ name }) => `${name} ${sha256Of(Deno.readFileSync(`${dataDir}/${name}`))}`).sort();
  await install(node, WORKING_TREE);
  const before = digests();
  node.start();
  await until("the node exits", () => !node.isRunning);
  assert.equal((await node.exit).code, 1);
  assert.match(logOf(nodeId).at(-1)!, TOO_NEW);
  assert.deepEqual(digests(), before);
}

/**
 * Waits for a complete restore point that started after this call, and returns its time for `--at`.
 * An idle cluster writes none. Without a running load, pass `write`, which is called repeatedly.
 */
export async function nextRestorePoint(
  { bucket: store }: UpgradedCluster,
  write?: () => Promise<void>,
): Promise<string> {
  const afterMs = Date.now();
  let timeMs = 0;
  await until("the backup has a new restore point", async () => {
    await write?.();
    await pause(200);
    const backup = await Backup.open({ store, clock: new RealClock(), crc32c });
    const newest = backup.restorePoints.at(-1)!;
    timeMs = newest.timeMs;
    return newest.isWhole && (await readRestorePoint(backup, newest.name)).startMs > afterMs;
  });
  return new Date(timeMs).toISOString();
}

/** The clients of {@link underLoad}. */
export interface UpgradeLoad {
  /** The acknowledged messages of the topic `input`, in order. */
  readonly inputs: readonly string[];
  /**
   * Restarts nodes one by one with a source tree. Each kind of client must make progress after each
   * node.
   */
  roll(root: string, nodes?: readonly LocalNode[]): Promise<void>;
}

/**
 * Runs `work` while clients use the cluster. librdkafka copies the topic `input` in transactions,
 * and a queue worker accepts its messages. Asserts that no client sees an error, and that each
 * message is processed exactly once.
 *
 * `clientRoot` is the source tree of the TypeScript client. Applications are upgraded last.
 */
export async function underLoad(
  { clientRoot, ...running }: RunningCluster & { clientRoot: string },
  work: (load: UpgradeLoad) => Promise<void>,
): Promise<void> {
  const { clientPorts, cluster: { addresses } } = running;
  const Client: typeof WalrusClient = (await import(`${clientRoot}/client/mod.ts`)).WalrusClient;
  await using client = await Client.connect(addresses, LONG_TIMEOUT);
  await client.register("input");
  for (const topic of OUTPUTS) await client.createTopic(topic, { partitions: 2 });
  const inputs: string[] = [];
  const jobs: string[] = [];
  const errors: unknown[] = [];
  const onError = (error: unknown) => {
    errors.push(error);
  };
  await using kafka = startKafkaClients(addresses, onError);
  const { history, load } = await loadTopics(clientPorts, ["text"], { pauseMs: FEED_MS });
  const feeding = new AbortController();
  const working = new AbortController();
  const fed = feed(client, { inputs, signal: feeding.signal }).catch(onError);
  const worked = client.queue("input", "workers", { onError, signal: working.signal })
    .each(({ value }) => {
      jobs.push(new TextDecoder().decode(value!));
    }).catch(onError);
  const untilProcessed = async (count: number, puts: number) => {
    const isDone = () =>
      Math.min(kafka.copies.count, jobs.length) >= count && history.count("ok") >= puts;
    await until("all clients make progress", () => errors.length > 0 || isDone());
    assert.deepEqual([...errors, ...load.errors], []);
  };
  const untilProgress = () => untilProcessed(inputs.length + 1, history.count("ok") + 1);
  const roll = async (root: string, nodes = running.nodes) => {
    for (const node of nodes) {
      await install(node, root);
      await running.restart();
      await untilProgress();
    }
  };
  try {
    await untilProgress();
    await work({ inputs, roll });
    feeding.abort();
    await fed;
    await untilProcessed(inputs.length, 0);
  } finally {
    for (const each of [feeding, working]) each.abort();
    await Promise.all([fed, worked, load.stop()]);
  }
  assert.deepEqual([...errors, ...load.errors], []);
  assert.deepEqual(kafka.copies.check(inputs, kafka.outcomes), []);
  assert.deepEqual(jobs.toSorted(), inputs.toSorted());
  await assertNothingLost(clientPorts, history, ["text"]);
}

/**
 * The value of each message is its partition and offset, which is how `copier.py` identifies it.
 */
async function feed(
  client: WalrusClient,
  { inputs, signal }: { inputs: string[]; signal: AbortSignal },
): Promise<void> {
  for (; !signal.aborted; await pause(FEED_MS)) {
    const value = `0/${inputs.length}`;
    assert.equal((await client.produce("input", [value])).offset, inputs.length);
    inputs.push(value);
  }
}

function startKafkaClients(
  addresses: string,
  onError: (error: string) => void,
) {
  const copies = new Copies(OUTPUTS);
  const outcomes = new Map<string, "committed" | "aborted">();
  const copy = ["copy", "copier", `${TRANSACTION_TIMEOUT_MS}`];
  const programs = [copy, ["read"]].map((args) =>
    startProgram(
      [PYTHON, clientSource("copier.py"), addresses, ...args],
      ([what, name, ...rest]) => {
        if (what === "read") copies.add(name!, rest.join(" "));
        else if (what === "committed" || what === "aborted") outcomes.set(name!, what);
        else onError(`copier.py ${args[0]}: ${what} ${name}`);
      },
    )
  );
  const kill = async () => {
    await Promise.all(programs.map((each) => each.kill("SIGKILL")));
  };
  return { copies, outcomes, [Symbol.asyncDispose]: kill };
}
