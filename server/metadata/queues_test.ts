import assert from "node:assert/strict";
import { CLUSTER_QUEUES_MAX, QueueTable } from "./queues.ts";

Deno.test("QueueTable gives each user a share of the cluster's queues, and counts settings as one", () => {
  const table = new QueueTable();
  const configure = (owner: string, name: string) =>
    table.apply({
      kind: "configureQueue",
      name,
      owner,
      before: {},
      settings: { a: "1" },
      chooser: owner,
      confirmed: [],
    }, {
      topics: new Map(),
    });
  let count = 0;
  for (; table.problemWith({ owner: "greedy", topic: `${count}` }) === null; count++) {
    const queue = { name: "q", topic: `${count}`, isShareGroup: false, fromMs: 0, partitions: 1 };
    table.add({ ...queue, id: count + 1, createdMs: 0, owner: "greedy" });
  }
  assert.equal(count, Math.floor(2 * CLUSTER_QUEUES_MAX / 3));
  assert.match(configure("greedy", "more")!, /13333 of them are those of greedy: delete some/);
  assert.equal(configure("next", "more"), null);
  for (const topic of ["0", "1"]) table.deleteAllOf(topic);
  assert.equal(configure("greedy", "again"), null);
});
