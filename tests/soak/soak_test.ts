/**
 * The soak: three nodes with TLS, users and a bucket serve transactions, groups, queues,
 * compaction, tiered storage and retention, while nodes are killed. Node 1 is never restarted, so a
 * leak accumulates there.
 *
 * `deno task nightly soak` runs it with the executable. For another duration, give the minutes:
 * `WALRUS_EXECUTABLE=dist/walrus deno test -A tests/soak/soak_test.ts -- 45`.
 *
 * @module
 */

import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import type { Cluster } from "../../server/protocols/http/api.ts";
import {
  pause,
  PYTHON,
  type RunningCluster,
  startProgram,
  STOP_TIMEOUT_MS,
  until,
  walrus,
  whyNoClient,
  withCluster,
} from "../cluster/mod.ts";
import { inFolder, skippable } from "../helpers/world/mod.ts";
import { PASSWORD, prepareDeployment } from "./deployment.ts";
import { Usage } from "./usage.ts";
import { type Workload, WORKLOADS } from "./workloads.ts";

const MINUTES = Number(Deno.args[0] ?? 13);
const SAMPLE_MS = 5000;
const SAMPLES_BETWEEN_FAULTS = 8;
const DOWN_MS_MAX = 10_000;
/** Short intervals, so that all data has been replaced before the second half begins. */
const ENVIRONMENT = {
  WALRUS_BALANCE_AFTER_MS: "15000",
  WALRUS_BACKUP_INTERVAL_MS: "5000",
};
const EXPIRING = { "segment.ms": "15s", "retention.ms": "3m" };
const TOPICS = {
  events: { partitions: 6, settings: { ...EXPIRING, "local.retention.ms": "10s" } },
  ledger: { partitions: 6, settings: EXPIRING },
  jobs: { partitions: 3, settings: EXPIRING },
  lines: { settings: EXPIRING },
  table: { settings: { "segment.ms": "15s", "cleanup.policy": "compact" } },
};

function kafkaWorkload(addresses: string, authority: string): Workload {
  return async (_, signal) => {
    const script = `${import.meta.dirname}/kafka_clients.py`;
    let result = "";
    const program = startProgram(
      [PYTHON, script, addresses, authority, "soak", PASSWORD],
      (words) => result += words.join(" "),
    );
    signal.addEventListener("abort", () => program.kill("SIGTERM"));
    const status = await program.ended;
    assert.ok(status.success, `the Kafka clients exited with ${status.signal ?? status.code}`);
    assert.match(result, /^passed [1-9]\d* events, [1-9]/);
    return result.slice("passed ".length);
  };
}

/** Stops nodes 2 and 3 in turns, and samples in between. Every third stop is graceful. */
function faults({ nodes, restart }: RunningCluster, sample: () => Promise<void>): Workload {
  return async (_, signal) => {
    for (let count = 0;; count++) {
      for (let i = 0; i < SAMPLES_BETWEEN_FAULTS; i++) {
        await pause(SAMPLE_MS);
        if (signal.aborted) return `${count} restarts`;
        assert.ok(nodes.every(({ isRunning }) => isRunning), "no node exits by itself");
        await sample();
      }
      const node = nodes[1 + count % 2]!;
      if (count % 3 < 2) await node.kill();
      else assert.equal((await node.stop({ timeoutMs: STOP_TIMEOUT_MS })).code, 0);
      await pause(Math.random() * DOWN_MS_MAX);
      await restart();
    }
  };
}

/** Runs the workloads until the time is up or one fails. Returns their summaries. */
async function runAll(
  workloads: readonly Workload[],
  connect: () => Promise<WalrusClient>,
): Promise<string[]> {
  const ending = new AbortController();
  const timer = setTimeout(() => ending.abort(), MINUTES * 60_000);
  const all = workloads.map((run) => run(connect, ending.signal));
  try {
    return await Promise.all(all);
  } finally {
    clearTimeout(timer);
    ending.abort();
    await Promise.allSettled(all);
  }
}

async function assertHealthy(client: WalrusClient, { logOf, nodes }: RunningCluster) {
  await until("the cluster is healthy", async () => {
    const { problems } = await client.http<Cluster>("GET /v1/cluster");
    assert.deepEqual(problems.filter(({ severity }) => severity !== "note"), []);
    return true;
  });
  const lines = nodes.flatMap(({ options }) => logOf(options.nodeId));
  assert.deepEqual(lines.filter((line) => / ERROR /.test(line)), []);
}

async function soak(t: Deno.TestContext, folder: string): Promise<void> {
  const { access, authority, bucket, environment } = await prepareDeployment(folder);
  const usage = new Usage();
  await withCluster({ ...environment, ...ENVIRONMENT }, async (running) => {
    const { addresses } = running.cluster;
    await using admin = await WalrusClient.connect(addresses, access);
    await admin.http("PUT /v1/users/soak", { password: PASSWORD });
    const add = [{ operation: "alter", resource: "cluster", name: "" }];
    await admin.http("POST /v1/users/soak/acls", { add });
    for (const [topic, options] of Object.entries(TOPICS)) await admin.createTopic(topic, options);
    const summaries = await runAll([
      kafkaWorkload(addresses, authority),
      ...WORKLOADS,
      faults(running, () => usage.sample(running.nodes)),
    ], () => WalrusClient.connect(addresses, { ...access, user: "soak" }));
    await t.step(`Healthy after ${summaries.join(", ")}`, () => assertHealthy(admin, running));
  }, { access });
  for (const { isFlat, text } of usage.report()) {
    await t.step(text, () => assert.ok(isFlat, "grows"));
  }
  const { code, error, out } = await walrus(["verify", "--bucket", bucket]);
  assert.equal(code, 0, out + error);
}

Deno.test({
  ...skippable(
    `${MINUTES} minutes of load and kills lose nothing, and leak nothing`,
    await whyNoClient("python"),
  ),
  fn: (t) => inFolder((folder) => soak(t, folder)),
});
