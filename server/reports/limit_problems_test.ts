import assert from "node:assert/strict";
import { creation, registration } from "../../tests/helpers/metadata/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { NO_QUOTA } from "../common/mod.ts";
import { MetadataState } from "../metadata/mod.ts";
import { memberLimit } from "../features/groups/group.ts";
import { TopicCatalog } from "../features/groups/topic_catalog.ts";
import { type Limit, MetricRegistry, type Metrics } from "../metrics/mod.ts";
import { QueueMeter } from "../features/queues/mod.ts";
import { emptyReport } from "../features/queues/queue_reports.ts";
import { limitProblems } from "./limit_problems.ts";
import { metadataMetrics } from "./metadata_metrics.ts";

/** Returns the output of `check` for nodes that all report these limits. */
async function problemsOf(metrics: Metrics, nodes = [2]): Promise<string[]> {
  const registry = new MetricRegistry();
  registry.register({ metrics });
  const limits = await registry.limits();
  return limitProblems(nodes.map((id) => ({ id, limits }))).map(({ severity, text }) =>
    `${severity}: ${text}`
  );
}

Deno.test("limitProblems() warns for each node above half of a limit, and reports an exceeded limit as an error", async () => {
  const at = (used: number, severity: Limit["severity"] & string) =>
    problemsOf(
      [{ limit: "x", what: "x", advice: "", severity, max: 4, use: () => ({ used }) }],
      [2, 3],
    );
  assert.deepEqual(await at(2, "warning"), []);
  assert.deepEqual(await at(3, "warning"), [
    "warning: node 2 is at 75 % of the limit on x",
    "warning: node 3 is at 75 % of the limit on x",
  ]);
  assert.match((await at(5, "warning"))[0]!, /^error: node 2 is at 100 %/);
  assert.match((await at(5, "note"))[0]!, /^note: node 2 is at 100 %/);
});

Deno.test("limitProblems() names the largest group", async () => {
  const groups = [5, 6000, 7].map((memberCount) => ({
    group: { id: `g${memberCount}`, memberCount },
  }));
  assert.deepEqual(await problemsOf([memberLimit(() => groups.values())]), [
    "note: node 2 is at 60 % of the limit on members per group, group g6000",
  ]);
});

Deno.test("limitProblems() counts the regular expressions that are in use", async () => {
  const clock = new SimClock();
  const source = { state: new MetadataState(), topicsVersion: 0 };
  const catalog = new TopicCatalog({ clock, source, idOf: () => "" });
  await catalog.prepare(Array.from({ length: 600 }, (_, i) => `t${i}`));
  assert.match((await problemsOf(catalog.metrics)).join(), /60 % of the limit on regular expr/);
  await clock.runFor(11 * 60_000);
  assert.deepEqual(await problemsOf(catalog.metrics), []);
});

Deno.test("limitProblems() counts delayed messages by partition", async () => {
  const state = new MetadataState();
  state.queues.add({
    id: 1,
    name: "q",
    topic: "t",
    owner: "",
    partitions: 2,
    isShareGroup: false,
    fromMs: null,
    createdMs: 0,
    startStates: [],
  });
  const reports = [12e6, 4e6].map((delayed, index) => ({ ...emptyReport(1, index), delayed }));
  const leader = { lost: 0, redeliveries: new Map(), report: () => Promise.resolve(reports) };
  const meter = new QueueMeter({ clock: new SimClock(), metadata: { state }, leader });
  assert.match((await problemsOf(meter.metrics)).join(), /75 % .* delayed .*, topic t, queue q$/);
});

Deno.test("limitProblems() lists a cluster-wide limit once", async () => {
  const state = new MetadataState();
  state.apply(registration(1), []);
  state.apply(creation([1]), []);
  state.shares.add("", 18_000);
  assert.deepEqual(await problemsOf(metadataMetrics(() => state, 2 ** 32)), []);
  assert.deepEqual(
    await problemsOf(metadataMetrics(() => state, 2 ** 29), [2, 3]),
    ["note: the cluster is at 54 % of the limit on partitions"],
    "512 MiB allow 32,768",
  );
});

Deno.test("limitProblems() warns of the limits of queues, users and ACLs", async () => {
  const state = new MetadataState();
  const { queues, users } = state;
  for (let id = 0; id < 12_000; id++) {
    const name = `${id}`;
    const topic = `t${id % 400}`;
    queues.add({
      id,
      name,
      topic,
      owner: "",
      partitions: 10,
      isShareGroup: false,
      fromMs: null,
      createdMs: 0,
      startStates: [],
    });
    if (id % 2 === 0) continue;
    users.byName.set(name, { name, credentials: [], quota: NO_QUOTA, old: null, version: 1 });
    users.acls.set(name, new Array(15));
  }
  const problems = await problemsOf(metadataMetrics(() => state, 2 ** 32));
  assert.deepEqual(
    problems.map((text) => text.replaceAll(/note: the cluster is at | of the limit on/g, "")),
    [
      "90 % queues",
      "100 % partitions of all queues",
      "60 % queues per topic",
      "60 % users",
      "90 % ACLs",
    ],
  );
});

Deno.test("limitProblems() compares a user's partitions with its fair share or its quota", async () => {
  const state = new MetadataState();
  const metrics = metadataMetrics(() => state, 2 ** 29);
  state.shares.add("ann", 12_000);
  assert.match((await problemsOf(metrics)).join(), /54 % of the limit on partitions, user ann$/);
  const quota = { ...NO_QUOTA, partitions: 10 };
  state.users.byName.set("bob", { name: "bob", credentials: [], quota, old: null, version: 1 });
  state.shares.add("bob", 9);
  assert.match((await problemsOf(metrics)).join(), /90 % of the limit on partitions, user bob$/);
});
