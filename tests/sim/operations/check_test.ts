/**
 * Tests what `walrus cli check` reports about background jobs, missing replicas, and topics without
 * a backup.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { Acls } from "../../../server/calls/mod.ts";
import { visibleStatus } from "../../../server/reports/visible_reports.ts";
import { NO_QUOTA, problemLine } from "../../../server/common/mod.ts";
import { isOffloaded, totalSegmentsOf } from "../../../server/metadata/mod.ts";
import { problemsOf } from "../../../server/reports/mod.ts";
import { backupProblems } from "../../../server/features/backup/problems.ts";
import { fake } from "../../helpers/fake.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import { setUp as setUpQueues } from "../queues/directed.ts";
import type { Shape } from "../shape.ts";
import { tieredStorageLines } from "../../../server/features/backup/mod.ts";

const CYCLE_MS = 1000;
const BUCKET = { everyMs: CYCLE_MS, keepMs: 3_600_000 };
const OFFLOADED = "local.retention.bytes=0";
const UNTIL = { maxMs: 120_000 };

/** Starts a cluster with four messages per segment. */
async function setUp(seed: string, settings: string, shape: Partial<Shape>) {
  const cluster = await setUpQueues(seed, settings, shape);
  const { call } = cluster;
  return {
    ...cluster,
    write: async (count: number, name = "t") => {
      for (let left = count; left > 0; left--) {
        await call((broker) => broker.openAppends().append(name, producedBatch({ values: ["x"] })));
      }
    },
    released: () => totalSegmentsOf({ segments: cluster.partition().segments.filter(isOffloaded) }),
    /** Returns one line per problem, with its severity. */
    check: () =>
      call(async (broker) => {
        const [statuses, overview] = [await broker.allStatuses(), await broker.overview()];
        const view = { queriedNode: statuses[0]!, statuses, nodes: await broker.nodes() };
        return problemsOf({ ...overview, ...view })
          .map((problem) => `${problem.severity} ${problemLine(problem)}`).join("\n");
      }),
  };
}

function isSegmentObject(name: string, topic: string): boolean {
  return name.includes(`/segments/${topic}~`);
}

Deno.test("check doesn't pass without the status of a live node", async () => {
  const cluster = await setUp("no status", "", { nodes: 3 });
  await cluster.wait(5000);
  assert.equal(await cluster.check(), "");
  cluster.machines[2]!.pause();
  assert.match(await cluster.check(), /^warning node 3 did not report its status/);
  cluster.finish();
});

Deno.test("check reports segment uploads that the bucket rejects, and the uploads back off", async () => {
  const cluster = await setUp("refused", OFFLOADED, { bucket: BUCKET, nodes: 1 });
  let refused = 0;
  cluster.bucket.intercept = ({ kind, name }) =>
    kind === "put" && isSegmentObject(name, "t") ? (refused++, "refused") : undefined;
  await cluster.write(200);
  await cluster.wait(30 * CYCLE_MS);
  assert.match(
    await cluster.check(),
    /^warning node 1: .* segment-upload .* t, segment \d+: node 1: /,
  );
  refused = 0;
  await cluster.clock.runFor(70 * CYCLE_MS);
  assert.ok(refused > 0 && refused <= 70, `${refused} uploads in 70 cycles`);
  cluster.bucket.intercept = () => undefined;
  await cluster.wait(20 * CYCLE_MS);
  assert.equal(await cluster.check(), "");
  assert.ok(cluster.released() >= 48);
  cluster.finish();
});

Deno.test("check reports the one topic whose segment uploads fail, and other topics continue", async () => {
  const cluster = await setUp("one topic", OFFLOADED, { bucket: BUCKET, nodes: 1 });
  cluster.bucket.intercept = ({ kind, name }) =>
    kind === "put" && isSegmentObject(name, "large") ? "refused" : undefined;
  assert.equal(await cluster.ask("REGISTER large"), "OK");
  await cluster.write(40, "large");
  for (let cycle = 0; cycle < 30; cycle++) {
    await cluster.write(4);
    await cluster.wait(CYCLE_MS);
  }
  assert.ok(cluster.released() >= 20, `${cluster.released()}`);
  assert.match(await cluster.check(), /^warning node 1: .* segment-upload .* large, segment \d/);
  await cluster.call((broker) => broker.deleteTopic("large"));
  await cluster.wait(10 * CYCLE_MS);
  assert.equal(await cluster.check(), "");
  cluster.finish();
});

Deno.test("check fails after one failed read of an offloaded segment, until the object is restored", async () => {
  const cluster = await setUp("unreadable", OFFLOADED, { bucket: BUCKET, nodes: 1 });
  const { bucket: { objects }, call, check, clock, wait } = cluster;
  await cluster.write(13);
  const { store } = cluster.machines[0]!.node!.inspect();
  await clock.runUntil(() => store.get("segment/t/1") === undefined, UNTIL);
  const [name, object] = objects.entries().find(([name]) => name.includes("/t~1/0/0000000001-"))!;
  objects.set(name, { ...object, bytes: object.bytes.map((byte) => byte ^ 1) });
  await assert.rejects(call((broker) => broker.fetch("t", { offset: 0, count: 1, maxBytes: 1e6 })));
  await wait(10_000);
  assert.match(
    await check(),
    /^warning node 1: segments cannot be read from the bucket.* t, segment 1: /m,
  );
  objects.set(name, object);
  await wait(40_000);
  assert.doesNotMatch(await check(), /offloaded-read/);
  cluster.finish();
});

for (const outage of ["uploads", "all requests"]) {
  Deno.test(`A restart doesn't hide the backup lag while the bucket refuses ${outage}`, async () => {
    const cluster = await setUp("lag", "replication.factor=1", {
      bucket: { ...BUCKET, everyMs: 20_000 },
      nodes: 1,
    });
    const { bucket, call, check, clock } = cluster;
    const machine = cluster.machines[0]!;
    await cluster.write(2);
    await clock.runFor(60_000);
    bucket.intercept = ({ kind, name }) =>
      outage !== "uploads" || (kind === "put" && !name.includes("/probes/"))
        ? "refused"
        : undefined;
    await cluster.write(1);
    machine.crash();
    await clock.runFor(3_600_000);
    machine.start();
    await clock.runUntil(() => machine.state === "up", UNTIL);
    for (let second = 0; second < 12; second++) {
      assert.match(await check(), /^warning the backup (lag is unknown|is 6\d min behind)/m);
      const { tieredStorage } = await call((broker) => broker.status());
      assert.doesNotMatch(tieredStorageLines(tieredStorage).join(), /first backup/);
      for (const { metrics, rows } of await clock.settle(machine.node!.metrics.collect())) {
        for (const name of ["lag", "verification_age"]) {
          const seconds = metrics[`walrus_backup_${name}_seconds`]?.read(rows[0]!) ?? Infinity;
          assert.ok(Number(seconds) > 3600, `${name}: ${seconds}`);
        }
      }
      await clock.runFor(1000);
    }
    assert.match(await check(), outage === "uploads" ? /6\d min behind/ : /lag is unknown/);
    bucket.intercept = () => undefined;
    await clock.runFor(120_000);
    assert.equal(await check(), "");
    cluster.finish();
  });
}

Deno.test("check counts all under-replicated partitions, and names the node that is down", async () => {
  const cluster = await setUp("node down", "replication.factor=3 partitions=25", {});
  await cluster.call((broker) => broker.expectNodes(4));
  cluster.machines[2]!.crash();
  await cluster.wait(20_000);
  assert.match(
    await cluster.check(),
    /under-replicated: .* and 2\d more partitions\. .*: node 3$/m,
  );
  cluster.finish();
});

Deno.test("check notes the ACLs of anonymous and old passwords, until they are revoked", async () => {
  const { call, check, finish, machines } = await setUp("access", "replication.factor=1", {
    nodes: 1,
  });
  const acls = [{ operation: "read", resource: "topic", name: "t", isPrefix: false } as const];
  await call(({ users }) => users.alterAcls("anonymous", { add: acls }));
  // Password hashing takes real time, so add the user directly.
  const old = { credentials: [], version: 1 };
  const { byName } = machines[0]!.node!.inspect().metadata.users;
  byName.set("alice", { name: "alice", credentials: [], version: 2, quota: NO_QUOTA, old });
  assert.match(
    await check(),
    /^note .* ACLs of anonymous: read topic t\b.*\nnote .* password alice --discard-old$/,
  );
  const limited = fake<Acls>({
    canDescribeTopic: () => false,
    canDescribeGroup: () => false,
  });
  const status = visibleStatus(limited, await call((broker) => broker.status()));
  assert.doesNotMatch(JSON.stringify(status), /alice/);
  await call(({ users }) => users.alterAcls("anonymous", { remove: acls }));
  byName.set("alice", { ...byName.get("alice")!, old: null });
  assert.equal(await check(), "");
  await call(({ users }) => users.alterAcls("*", { add: acls }));
  assert.equal(await check(), "");
  finish();
});

Deno.test("No background job fails after a failover or a brief loss of quorum", async () => {
  const cluster = await setUp("restarts", `${OFFLOADED} retention.bytes=400`, { bucket: BUCKET });
  const { machines } = cluster;
  const jobs = () => machines.flatMap(({ node, state }) => state === "up" ? node!.jobs.report : []);
  let failures = 0;
  for (const victims of [machines.slice(0, 1), machines.slice(1)]) {
    await cluster.write(20);
    for (const machine of victims) machine.crash();
    for (let second = 0; second < 30; second++) {
      if (second === 20) {
        for (const machine of victims) machine.start();
      }
      await cluster.wait(1000);
      assert.deepEqual(jobs().filter(({ problem }) => problem && problem.severity !== "note"), []);
      failures += jobs().filter((job) => job.failures > 0).length;
    }
  }
  assert.ok(failures > 0, "some attempts have failed");
  assert.equal(await cluster.check(), "");
  cluster.finish();
});

Deno.test("check fails after one of three nodes is removed, until an operator sets the expected count to two", async () => {
  const cluster = await setUp("shrink", "replication.factor=3", {});
  const { call, check, clock, machines } = cluster;
  await cluster.write(6);
  await cluster.removeNode(3);
  await clock.runUntil(() => machines[0]!.node!.inspect().metadata.nodes.size === 2, UNTIL);
  await cluster.wait(5000);
  assert.match(
    await check(),
    /^warning .* under-replicated: t.* 2 of 3 expected nodes.* nodes expect 2$/,
  );
  assert.ok(
    (await call((broker) => (broker as ClusterBroker).topics()))[0]!.under_replicated_segments > 0,
  );
  await call((broker) => broker.expectNodes(2));
  assert.equal(await check(), "");
  cluster.finish();
});

Deno.test("check passes on a single node, and lists the topics that are excluded from the backup", async () => {
  const cluster = await setUp("single", "replication.factor=3", { bucket: BUCKET, nodes: 1 });
  await cluster.write(6);
  assert.match(await cluster.check(), /^warning the backup has no known restore point yet/);
  await cluster.wait(3 * BUCKET.everyMs);
  assert.equal(await cluster.check(), "");
  assert.equal(await cluster.ask("REGISTER cards backup.enable=false"), "OK");
  assert.match(await cluster.check(), /^note excluded from the backup by .*enable=false: cards\. /);
  cluster.finish();
});

Deno.test("check fails if a node has no bucket configured after a rolling restart", async () => {
  const cluster = await setUp("forgotten bucket", "replication.factor=3", { bucket: BUCKET });
  const machine = cluster.machines[2]!;
  delete cluster.shape.bucket;
  machine.crash();
  machine.start();
  await cluster.wait(20 * CYCLE_MS);
  assert.match(await cluster.check(), /^note the nodes use different buckets.* none \(3\)/);
  const statuses = await cluster.call((broker) => broker.allStatuses());
  const severityAfter = (ms: number) =>
    backupProblems(statuses.map((node) => ({ ...node, uptimeMs: node.uptimeMs + ms })))[0]!
      .severity;
  assert.ok(statuses.every(({ uptimeMs: ms }) => ms > 10 * CYCLE_MS && ms < 120_000));
  assert.deepEqual([3_000_000, 3_600_000].map(severityAfter), ["note", "warning"]);
  cluster.finish();
});

Deno.test("check reports nodes with a shorter backup retention, and none of them deletes restore points", async () => {
  const bucketBounds = { cycleMsMax: 2000, sweepEveryMs: 2000 };
  const cluster = await setUp("shorter retention", "", { bucket: BUCKET, bucketBounds, nodes: 3 });
  const { bucket, clock, machines } = cluster;
  const restorePoints = () => bucket.names().filter((name) => name.includes("/restore-points/"));
  await cluster.wait(3 * CYCLE_MS);
  const [oldest] = restorePoints();
  for (const machine of machines.slice(0, 2)) {
    machine.settings = {
      clusterSettings: {
        "backup.interval.ms": `${CYCLE_MS}`,
        "backup.retention.ms": "0",
        "log.retention.ms": "1",
      },
    };
    machine.kill();
    machine.start();
    await clock.runUntil(() => machine.state === "up", UNTIL);
  }
  // Stop the only node with the long retention, so that another one is the planner.
  await clock.runFor(5 * CYCLE_MS);
  machines[2]!.kill();
  await clock.runFor(30 * CYCLE_MS);
  assert.equal(restorePoints()[0], oldest);
  assert.match(await cluster.check(), /warning the cluster uses -1 for log.retention.ms/);
  assert.match(
    await cluster.check(),
    /note the cluster uses 3600000 for backup.retention.ms, but node 1 was started with 0/,
  );
  await cluster.call((broker) => broker.changeNodeSettings(0, { "backup.retention.ms": "1s" }));
  await clock.runUntil(() => restorePoints()[0] !== oldest, UNTIL);
  assert.match(await cluster.check(), /note the cluster uses 1000 for backup.retention.ms/);
  for (const machine of machines.slice(0, 2)) machine.kill();
});
