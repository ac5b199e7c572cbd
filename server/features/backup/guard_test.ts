import assert from "node:assert/strict";
import {
  creation,
  registration,
  sealing,
  stateAfter,
} from "../../../tests/helpers/metadata/mod.ts";
import { NO_JITTER } from "../../../tests/helpers/no_jitter.ts";
import { SimBucket, SimClock } from "../../../tests/sim/world/mod.ts";
import { type Logger, type ObjectStore, silentLogger } from "../../../world/mod.ts";
import { partValue } from "../../../tests/helpers/metric_value.ts";
import { BucketGuard } from "./guard.ts";

const MINUTE_MS = 60_000;
const DAY_MS = 1440 * MINUTE_MS;
const ONE = new Uint8Array(1);

/** Two nodes of the cluster `c`, which has one sealed segment. */
function setUp() {
  const clock = new SimClock();
  const bucket = new SimBucket({ clock });
  const state = stateAfter([
    registration(1),
    registration(2),
    creation([1]),
    sealing(1, 1, { expectedNodeEpoch: "r1", nextReplicas: [1] }),
  ]);
  const lines: string[] = [];
  const dead = new Set<number>();
  const logger: Logger = { ...silentLogger, log: (level, text) => lines.push(`${level} ${text}`) };
  const start = (id: number, store: ObjectStore = bucket.store()) => {
    const guard = new BucketGuard({
      random: NO_JITTER,
      store,
      clock,
      clusterId: "c",
      self: state.nodes.get(id)!,
      everyMs: MINUTE_MS,
      logger: id === 1 ? logger : silentLogger,
      metadata: { state, refresh: () => Promise.resolve() },
      isLive: (node) => !dead.has(node),
    });
    guard.start();
    return guard;
  };
  const requests = () => Object.values(bucket.requests).reduce((sum, count) => sum + count, 0);
  const segment = state.partitions.get("t")!.segments[0]!;
  return { bucket, clock, dead, lines, requests, segment, start, state };
}

Deno.test("BucketGuard logs once that the bucket is available, and is then idle for a day", async () => {
  const { bucket, clock, lines, requests, start } = setUp();
  const guard = start(1);
  await clock.runFor(1000);
  assert.match(guard.notSharedReason!, /node 2/);
  start(2);
  await clock.runFor(MINUTE_MS);
  assert.deepEqual(lines, ["info the bucket is available"]);
  assert.deepEqual(bucket.names(), ["c/cluster.json", "c/probes/n1-r1", "c/probes/n2-r2"]);
  assert.equal(guard.notSharedReason, null);
  const before = requests();
  await clock.runFor(DAY_MS - 2 * MINUTE_MS);
  assert.equal(requests(), before);
});

Deno.test("BucketGuard detects a node with a different bucket, including after that node restarts", async () => {
  const { bucket, clock, dead, lines, start, state } = setUp();
  const guard = start(1);
  const shared = start(2);
  await clock.runFor(MINUTE_MS);
  shared.stop();
  state.nodes.set(2, { ...state.nodes.get(2)!, nodeEpoch: "r3" });
  start(2, new SimBucket({ clock }).store());
  guard.nodesChanged();
  assert.match(guard.notSharedReason!, /node 2/);
  await clock.runFor(10_000);
  assert.deepEqual(guard.health.unseenNodes, [], "it may still be starting");
  await clock.runFor(MINUTE_MS);
  assert.deepEqual(guard.health.unseenNodes, [2]);
  assert.match(lines.join("\n"), /^info .*\nwarn a peer's probe object is missing: .*$/);
  dead.add(2);
  assert.deepEqual([guard.health.unseenNodes, guard.notSharedReason], [[], null]);
  await clock.runFor(5 * DAY_MS);
  assert.deepEqual(bucket.names("c/probes/"), ["c/probes/n1-r1"], "old ones are deleted");
});

Deno.test("BucketGuard rejects a bucket that lacks the prefix with the cluster's data", async () => {
  const { bucket, clock, lines, segment, start } = setUp();
  segment.stored = "c";
  const { store } = start(1);
  await clock.runFor(10 * MINUTE_MS);
  assert.equal(lines.length, 1);
  assert.match(
    lines[0]!,
    /is unusable: s3:\/\/simulated is missing the prefix c, .*Check the name/,
  );
  // The result must not be "missing" or an empty listing, because no object is known to be lost.
  for (
    const call of [() => store.head("c/a"), () => store.list("c/"), () => store.put("c/a", ONE)]
  ) {
    await assert.rejects(call, { kind: "noBucket" });
  }
  assert.deepEqual(bucket.names(), []);

  await bucket.store().put("c/cluster.json", new Uint8Array(0));
  await clock.runFor(MINUTE_MS);
  assert.equal(lines[1], "info the bucket is available");
  assert.match(
    new TextDecoder().decode((await store.get("c/cluster.json", { bytesMax: 2 ** 26 })).bytes),
    /"c"/,
  );
});

Deno.test("BucketGuard requires the old prefix after an in-place restore", async () => {
  const { bucket, clock, segment, start } = setUp();
  Object.assign(segment, { stored: "old", replicas: [] });
  const guard = start(1);
  await clock.runFor(MINUTE_MS);
  assert.match(guard.health.problem!.text, /is missing the prefix old/);
  await bucket.store().put("old/cluster.json", ONE);
  await clock.runFor(MINUTE_MS);
  assert.equal(guard.health.problem, null);
});

Deno.test("BucketGuard distinguishes an expired cluster.json from an unmounted volume", async () => {
  const { bucket, clock, dead, start } = setUp();
  dead.add(2);
  const { store } = start(1);
  await clock.runFor(MINUTE_MS);
  bucket.objects.delete("c/cluster.json");
  await clock.runFor(10 * MINUTE_MS);
  await store.put("c/a", ONE);
  assert.ok(bucket.objects.has("c/cluster.json"));
  bucket.objects.clear();
  await clock.runFor(10 * MINUTE_MS);
  await assert.rejects(store.put("c/a", ONE), { kind: "noBucket" });
});

Deno.test("BucketGuard distinguishes an outage from a single failure, and logs each change once", async () => {
  const { bucket, clock, dead, lines, start } = setUp();
  dead.add(2);
  const guard = start(1);
  const fail = async () => {
    await clock.runFor(MINUTE_MS);
    bucket.intercept = () => "refused";
    await assert.rejects(guard.store.get("c/a", { bytesMax: 2 ** 26 }));
  };
  await fail();
  bucket.intercept = () => undefined;
  await fail();
  await clock.runFor(180 * MINUTE_MS);
  assert.match(guard.health.problem!.advice, /network/);
  bucket.intercept = () => "denied";
  await clock.runFor(5 * MINUTE_MS);
  bucket.intercept = () => undefined;
  await clock.runFor(2 * MINUTE_MS);
  assert.deepEqual(lines.map((line) => line.replace(/:.*\. (Check \w+ \w+).*/, ": $1")), [
    "info the bucket is available",
    "warn the bucket is unusable: Check the network",
    "warn the bucket is unusable: Check the credentials",
    "info the bucket is available",
  ]);
  assert.deepEqual(
    [guard.health.problem, await partValue(guard, "walrus_bucket_operation_failures_total")],
    [null, 2],
  );
});

Deno.test("BucketGuard only warns about a lifecycle rule and denied deletes", async () => {
  const { bucket, clock, dead, lines, start } = setUp();
  dead.add(2);
  bucket.intercept = ({ kind }) => kind === "delete" ? "denied" : undefined;
  const lifecycleRules = () => Promise.resolve(['"x" deletes objects']);
  const guard = start(1, { ...bucket.store(), lifecycleRules });
  await clock.runFor(2 * DAY_MS);
  assert.equal(guard.health.problem, null);
  assert.deepEqual(lines, [
    "info the bucket is available",
    'warn bucket settings: the lifecycle rule "x" deletes objects',
    "warn bucket settings: deletes are denied, so the backup grows without limit",
  ]);
});
