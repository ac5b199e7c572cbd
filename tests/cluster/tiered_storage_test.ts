/**
 * Tests tiered storage with real processes and a real client. Segments are offloaded, read from the
 * bucket before and after a restore, and rehydrated.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { Cluster } from "../../server/protocols/http/api.ts";
import { skippable, startS3Server, whyNoS3Server, whyNotInstalled } from "../helpers/world/mod.ts";
import { kcat } from "./kcat.ts";
import {
  killAll,
  loseAllDisks,
  requestHttp,
  requestOnce,
  type RunningCluster,
  stateOf,
  stepsOf,
  until,
  walrus,
  withCluster,
} from "./mod.ts";

const QUICK = { WALRUS_BACKUP_INTERVAL_MS: "1000", WALRUS_MONITOR_CHECK_MS: "500" };
const PARTITIONS = 3;
/** Enough data for at least four segments per partition. */
const LINES = Array.from({ length: 7000 }, (_, at) => `${at} `.padEnd(1000, `${at % 7}`));
const noKcat = whyNotInstalled("kcat");

async function tieredStorageOf({ clientPorts }: RunningCluster): Promise<string> {
  return (await requestHttp<Cluster>(clientPorts[0]!, "GET /v1/cluster")).tieredStorage.join("\n");
}

async function mustReadAll(port: number): Promise<void> {
  const lines = await kcat(port, ["-C", "-t", "old", "-o", "0", "-e", "-q", "-f", "%p %o %s\n"]);
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const own = lines.filter((line) => line.startsWith(`${partition} `));
    const wrong = LINES.findIndex((line, at) => own[at] !== `${partition} ${at} ${line}`);
    assert.deepEqual({ count: own.length, wrong }, { count: LINES.length, wrong: -1 });
  }
}

async function thereAndBack(
  t: Deno.TestContext,
  running: RunningCluster,
  removeFolder?: (id: string) => Promise<void>,
): Promise<void> {
  const step = stepsOf(t);
  const [port, second, third] = running.clientPorts as [number, number, number];
  let middleMs = 0;
  await step("segments are offloaded", async () => {
    const settings = `partitions=${PARTITIONS} segment.bytes=1500000 local.retention.bytes=0`;
    assert.equal(await requestOnce(port, `REGISTER old ${settings}`), "OK");
    for (const lines of [LINES.slice(0, 1000), LINES.slice(1000)]) {
      middleMs = Date.now();
      for (let partition = 0; partition < PARTITIONS; partition++) {
        const options = ["-X", "batch.size=100000", "-X", "enable.idempotence=true"];
        await kcat(port, ["-P", "-t", "old", "-p", `${partition}`, ...options], lines);
      }
    }
    await until("only the open segments and those with the producers have replicas", async () => {
      const names = ["old", "old/1", "old/2"];
      const states = await Promise.all(names.map((name) => stateOf(port, name)));
      return states.every(({ current_segment: open, segment_replicas: all }) =>
        open > 4 &&
        Object.values(all).filter(({ length }) => length > 0).length === 2
      );
    });
    assert.match(await tieredStorageOf(running), /segments .* are only in the bucket/);
  });
  await step("kcat reads from offset 0, and seeks by timestamp", async () => {
    await mustReadAll(second);
    assert.deepEqual(await kcat(port, ["-Q", "-t", `old:1:${middleMs}`]), ["old [1] offset 1000"]);
  });
  await step("text and HTTP clients read offloaded segments", async () => {
    assert.equal(await requestOnce(third, "GET old/2"), `OK ${LINES[0]}`);
    const request = "GET /v1/topics/old/messages?partition=1&offset=1234&limit=1";
    const { messages } = await requestHttp<{ messages: { value: string }[] }>(port, request);
    assert.equal(messages[0]!.value, LINES[1234]);
  });
  await step("a restore serves without a download, and the old prefix can be deleted", async () => {
    const { dataDir, environment = {} } = running.nodes[0]!.options;
    const restore = (...flags: string[]) =>
      walrus(["restore", "--bucket", environment["WALRUS_BUCKET"]!, ...flags], environment);
    await until("the backup has all", async () => /21,000/.test((await restore("--dry-run")).out));
    const { id } = await requestHttp<Cluster>(port, "GET /v1/cluster");
    await loseAllDisks(running);
    const { code, error, out } = await restore("--data-dir", dataDir, "--download", "needed");
    assert.equal(code, 0, out + error);
    assert.match(out, /MB of older messages remain in the bucket/);
    await running.restart();
    await mustReadAll(third);
    await until(
      "the objects are copied",
      async () => /depends only on its own prefix/.test(await tieredStorageOf(running)),
    );
    assert.match(await tieredStorageOf(running), /segments .* are only in the bucket/);
    await removeFolder?.(id);
  });
  await step("segments are rehydrated after the local limit is removed", async () => {
    assert.equal(await requestOnce(port, "REGISTER old local.retention.bytes=-2"), "OK");
    await until(
      "check says so",
      async () => /^all segments have local replicas/m.test(await tieredStorageOf(running)),
    );
  });
}

Deno.test({
  ...skippable("Old data goes to a directory, and comes back", noKcat),
  fn: async (t) => {
    const folder = await Deno.makeTempDir({ prefix: "walrus-bucket-" });
    await withCluster({ ...QUICK, WALRUS_BUCKET: `file://${folder}` }, async (running) => {
      await thereAndBack(t, running, (id) => Deno.remove(`${folder}/${id}`, { recursive: true }));
      await killAll(running.nodes);
      await Deno.remove(folder, { recursive: true });
      await running.restart();
      await mustReadAll(running.clientPorts[0]!);
    }).finally(() => Deno.remove(folder, { recursive: true }).catch(() => {}));
  },
});

Deno.test({
  ...skippable("Old data goes to S3, and comes back", noKcat ?? whyNoS3Server()),
  fn: async (t) => {
    await using s3 = await startS3Server();
    const environment = { ...QUICK, ...s3.environment, WALRUS_BUCKET: "s3://backups/old" };
    await withCluster(environment, (running) => thereAndBack(t, running));
  },
});
