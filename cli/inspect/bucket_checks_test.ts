import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/clock.ts";
import { SimBucket } from "../../tests/sim/world/sim_bucket.ts";
import type { ObjectStore } from "../../world/mod.ts";
import { checkBucket } from "./bucket_checks.ts";

/**
 * Runs the checks on a simulated bucket. `change` returns overrides for the object store's methods.
 */
async function problemsOf(
  change: (bucket: SimBucket, store: ObjectStore) => Partial<ObjectStore> | void,
  signal = new AbortController().signal,
): Promise<{ problems: string; left: string[] }> {
  const clock = new SimClock();
  const bucket = new SimBucket({ clock });
  const store = bucket.store();
  const changes = change(bucket, store) ?? {};
  const changed = new Proxy(store, {
    get: (_, key) => Reflect.get(changes, key) ?? Reflect.get(store, key)?.bind?.(store),
  });
  const checks = checkBucket(changed, { clock, prefix: "test", signal });
  const problems = (await clock.settle(Array.fromAsync(checks)))
    .filter(({ status }) => status !== "ok").map(({ status, text }) => `${status} ${text}`);
  return { problems: problems.join("\n"), left: bucket.names() };
}

Deno.test("checkBucket() detects each fault of an object store, and deletes its objects", async () => {
  const { left, problems } = await problemsOf((bucket, store) => {
    bucket.hasCreateOnly = false;
    bucket.dateErrorMs = 600_000;
    return {
      get: (name, range) => store.get(name, "start" in range ? { ...range, start: 0 } : range),
      copy: (_, to) => store.put(to, Uint8Array.of(1)),
      list: async (prefix) => ({ ...await store.list(prefix), hasMore: false }),
    };
  });
  assert.deepEqual(problems.split("\n").map((line) => line.split(":")[0]), [
    "warn conditional create",
    "warn clock skew",
    "fail write 17 MiB (multipart), and read it in ranges",
    "fail copy an object",
    "fail list more than one page",
  ]);
  assert.deepEqual(left, []);
});

Deno.test("checkBucket() leaves few objects in an object store that denies deletions", async () => {
  const { left, problems } = await problemsOf((bucket) => {
    bucket.intercept = ({ kind }) => kind === "delete" ? "denied" : undefined;
  });
  assert.match(problems, /^warn delete an object.*\nwarn list .* skipped.*\nwarn test objects may/);
  assert.ok(left.length < 10);
});

Deno.test("checkBucket() deletes its objects after an interruption", async () => {
  const interrupt = new AbortController();
  const result = await problemsOf((bucket) => {
    bucket.onChange = () => {
      if (bucket.objects.size === 3) interrupt.abort();
    };
  }, interrupt.signal);
  assert.deepEqual(result, { problems: "fail interrupted", left: [] });
});
