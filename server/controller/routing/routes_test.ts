import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { NO_JITTER } from "../../../tests/helpers/no_jitter.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { MemoryBudget, OutcomeUnknownError, UnavailableError } from "../../common/mod.ts";
import type { Metadata, PartitionInfo, SegmentInfo } from "../../metadata/mod.ts";
import { CallTooLargeError, ConnectionLostError, PeerUnavailableError } from "../../rpc/mod.ts";
import { Routes, type RoutesDeps } from "./routes.ts";

/** The routes of a node with one partition in metadata, which node 2 leads. */
function setUp() {
  const clock = new SimClock();
  const open = fake<SegmentInfo>({ number: 1, leader: 2, replicas: [1, 2, 3], count: null });
  const partition = fake<PartitionInfo>({ name: "t", segments: [open] });
  const metadata = fake<Metadata>({
    state: { partitions: new Map([["t", partition]]) },
    changeOf: (_partition: string, ms: number) =>
      new Promise<void>((done) => {
        clock.after(ms, done);
        wakes.push(done);
      }),
    wakeAll: () => wakes.splice(0).forEach((wake) => wake()),
  });
  const silent = new Set<number>();
  const wakes: (() => void)[] = [];
  const away: { returned: Promise<void> | null } = { returned: null };
  const peers = {
    lastContactMs: (id: number) => silent.has(id) ? -Infinity : clock.nowMs(),
    isConnected: () => away.returned === null,
    connected: () => away.returned ?? Promise.resolve(),
  };
  const deps = fake<RoutesDeps>({
    random: NO_JITTER,
    nodeId: 1,
    metadata,
    clock,
    memory: new MemoryBudget(clock),
    segments: {},
    peers,
  });
  const routes = new Routes(deps);
  return { away, clock, routes, silent };
}

const lost = new ConnectionLostError("it broke");
const isNotServing = new PeerUnavailableError("it is away");

Deno.test("Routes.callLeader() retries only reads after a lost response", async () => {
  const { clock, routes } = setUp();
  let asked = 0;
  const attempt = () => ++asked === 1 ? Promise.reject(lost) : Promise.resolve("read");
  assert.equal(await clock.settle(routes.callLeader("t", attempt, { isRead: true })), "read");
  assert.equal(asked, 2);
  asked = 0;
  await assert.rejects(clock.settle(routes.callLeader("t", attempt)), OutcomeUnknownError);
  assert.equal(asked, 1);
});

Deno.test("Routes.callLeader() reports when a write is known to have had no effect", async () => {
  const { clock, routes } = setUp();
  const attempt = () => Promise.reject(isNotServing);
  const isUnavailable = (pattern: RegExp) => (error: unknown) =>
    error instanceof UnavailableError && pattern.test(error.message);
  await assert.rejects(
    clock.settle(routes.callLeader("t", attempt)),
    isUnavailable(/^node 2, the leader of segment 1 of t, did not accept .* was not applied/),
  );
  await assert.rejects(
    clock.settle(routes.callLeader("t", attempt, { isRead: true })),
    isUnavailable(/did not respond within 5000 ms.*majority/),
  );
});

Deno.test("Routes.callLeader() doesn't retry a request that is too large for any node", async () => {
  const { clock, routes } = setUp();
  let asked = 0;
  const attempt = () => (asked++, Promise.reject(new CallTooLargeError("19 MiB")));
  await assert.rejects(clock.settle(routes.callLeader("t", attempt)), CallTooLargeError);
  assert.equal(asked, 1);
});

Deno.test("Routes.callLeader() calls a disconnected leader once, and again when it reconnects", async () => {
  const { away, clock, routes } = setUp();
  const node = Promise.withResolvers<void>();
  away.returned = node.promise;
  let asked = 0;
  const attempt = () => {
    asked++;
    return away.returned === null ? Promise.resolve("done") : Promise.reject(isNotServing);
  };
  const answered = routes.callLeader("t", attempt);
  await clock.runFor(500);
  assert.equal(asked, 1);
  away.returned = null;
  node.resolve();
  await clock.runFor(1);
  assert.equal(await answered, "done");
  assert.equal(asked, 2);
});

Deno.test("Routes.callLeader() counts each request as forwarded until its response", async () => {
  const { clock, routes } = setUp();
  let isOver = false;
  const answered = Promise.withResolvers<string>();
  const ask = routes.callLeader("t", () => answered.promise);
  await clock.runFor(1);
  routes.forwarded.drained(2).then(() => isOver = true);
  await clock.runFor(1);
  assert.equal(isOver, false);
  answered.resolve("done");
  await ask;
  await clock.runFor(1);
  assert.equal(isOver, true);
});

Deno.test("Routes.callLeader() fails fast after other requests have timed out, until one succeeds", async () => {
  const { clock, routes } = setUp();
  let isThere = false;
  const ask = async () => {
    const startMs = clock.nowMs();
    const attempt = () => isThere ? Promise.resolve("done") : Promise.reject(isNotServing);
    const outcome = await clock.settle(
      routes.callLeader("t", attempt).catch((error) => error.name),
    );
    return [outcome, Math.round((clock.nowMs() - startMs) / 1000)];
  };
  assert.deepEqual(await ask(), ["UnavailableError", 5]);
  assert.deepEqual(await ask(), ["UnavailableError", 0]);
  isThere = true;
  assert.deepEqual(await ask(), ["done", 0]);
  isThere = false;
  assert.deepEqual(await ask(), ["UnavailableError", 5]);
  assert.deepEqual(await ask(), ["UnavailableError", 0]);
  await clock.runFor(10_000);
  assert.deepEqual(await ask(), ["UnavailableError", 5], "it may be another story by now");
});

Deno.test("Routes.callLeader() fails fast if a majority of replicas is unresponsive, except at startup", async () => {
  const { clock, routes, silent } = setUp();
  const waitedMs = async (isRead: boolean) => {
    const startMs = clock.nowMs();
    const outcome = clock.settle(
      routes.callLeader("t", () => Promise.reject(isNotServing), { isRead }),
    );
    await assert.rejects(outcome, UnavailableError);
    return Math.round(clock.nowMs() - startMs);
  };
  silent.add(2).add(3);
  assert.ok(await waitedMs(true) >= 4990);
  assert.equal(await waitedMs(false), 0);
  const ask = () => routes.callLeader("t", () => Promise.resolve("done"));
  assert.equal(await clock.settle(ask()), "done", "whoever answers all the same");
});
