import assert from "node:assert/strict";
import { SimClock } from "../../../../tests/sim/world/mod.ts";
import { TableCache } from "./table_cache.ts";

function setUp() {
  const clock = new SimClock();
  const cache = new TableCache(clock, 1000);
  const ask = (user: string, name: string) => cache.acquire({ name, topicId: name }, [user]);
  const load = (user: string, name: string, bytes: number) => {
    const table = ask(user, name);
    cache.recordGrowth(table, bytes);
    return table;
  };
  return { ask, cache, clock, load };
}

Deno.test("TableCache evicts from the user with the most memory, including for a shared table", () => {
  const { ask, cache, load } = setUp();
  const shared = load("mallory", "shared", 100);
  const own = load("alice", "own", 300);
  ask("alice", "shared");
  for (let i = 0; i < 10; i++) load("mallory", `m${i}`, 500);
  assert.equal(ask("alice", "own"), own);
  assert.equal(ask("alice", "shared"), shared);
  assert.equal(cache.usedBytes, 900);
});

Deno.test("TableCache rejects a table that exceeds its user's fair share, and retries later", async () => {
  const { ask, cache, clock, load } = setUp();
  const large = load("mallory", "large", 1000);
  const own = load("alice", "own", 300);
  assert.throws(() => cache.recordGrowth(large, 0), /was evicted/);
  assert.throws(() => load("mallory", "large", 900), /exceeds this user's share of .* 1000/);
  assert.equal(ask("alice", "own"), own);
  assert.equal(cache.usedBytes, 300);
  assert.notEqual(ask("mallory", "large").rejection, null);
  await clock.runFor(60_001);
  assert.equal(ask("mallory", "large").rejection, null);
});

Deno.test("TableCache remembers only the most recent users of a table", () => {
  const { ask } = setUp();
  for (let i = 0; i < 5000; i++) ask(`oidc:pod-${i}`, "shared");
  const { users } = ask("alice", "shared");
  assert.deepEqual([users.size, users.has("alice")], [1000, true]);
});
