/**
 * Restores from a bucket that an attacker has modified, so all digests and CRCs are valid. Each
 * restore must either succeed or fail with a descriptive error.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import {
  encodeRestorePoint,
  readRestorePoint,
  readStateBefore,
  type RestorePoint,
} from "../../../server/features/backup/mod.ts";
import { decodeSnapshot, encodeSnapshot } from "../../../server/metadata/mod.ts";
import {
  Backup,
  CorruptRestorePointError,
  lastCompleteBefore,
  planRestore,
  restore,
} from "../../../server/features/backup/restore/mod.ts";
import { crc32cByTables as crc32c } from "../../../storage/mod.ts";
import { isObjectStoreError, MalformedError, onBrokenInvariant } from "../../../world/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { creation, registration, stateAfter } from "../../helpers/metadata/mod.ts";
import { renewDigest, xorPolynomial } from "../../helpers/world/forged_objects.ts";
import { testEffort } from "../../helpers/world/test_effort.ts";
import { setUp } from "../queues/directed.ts";
import { SeededRandom } from "../world/mod.ts";

const EVERY_MS = 200;
/** Number of modified objects in the random test. */
const ROUNDS = 300 * testEffort();

/** Starts one node with the topic `t`, with four messages per segment. */
async function backedUp(seed: string) {
  const cluster = await setUp(seed, "", {
    nodes: 1,
    bucket: { everyMs: EVERY_MS, keepMs: 86_400_000 },
  });
  const { bucket, clock, machines: [machine], shape } = cluster;
  const store = bucket.store("restore");
  const source = { store, crc32c };
  const open = () =>
    Backup.open({ ...source, clock, onRetry: (error) => assert.fail(`it retries: ${error}`) });
  const restoreAt = async (atMs?: number) => {
    machine!.wipe(null);
    const plan = await planRestore(await open(), { atMs });
    const disk = machine!.drive.mount();
    const world = { disk, clock, random: new SeededRandom("restore") };
    return await restore(plan, world, { nodeId: 1, limits: shape.storage }).finally(() =>
      disk.close()
    );
  };
  return {
    ...cluster,
    source,
    open: () => clock.settle(open()),
    restoreAt: (atMs?: number) => clock.settle(restoreAt(atMs), { maxMs: 600_000 }),
    nextRestorePoint: () => cluster.wait(3 * EVERY_MS),
    named: (part: string) => bucket.names().filter((name) => name.includes(part)),
    replace: (name: string, bytes: Uint8Array) =>
      bucket.objects.set(name, { ...bucket.objects.get(name)!, bytes }),
    stop: () => machine!.wipe(null),
  };
}

Deno.test("A restore rejects a restore point with invalid names or numbers, and reports why", async () => {
  const { clock, finish, named, nextRestorePoint, put, replace, restoreAt, source, stop } =
    await backedUp("names");
  await put(6);
  await nextRestorePoint();
  stop();
  const name = named("/restore-points/").at(-1)!;
  const genuine = await clock.settle(readRestorePoint(source, name));
  const ending = (change: object) => ({
    partitions: genuine.partitions.map((each) =>
      each.name === "t" ? { ...each, second: { ...each.second, ...change } } : each
    ),
  });
  const cases: [Partial<RestorePoint>, RegExp][] = [
    [
      { tails: ["tail/minutes/../../../../etc/passwd"] },
      /invalid object name: "tail\/minutes\/\.\./,
    ],
    [{ tails: ["tail/minutes/\0\n"] }, /invalid object name/],
    [{ tails: Array(1_000_001).fill("") }, /list length 1000001 exceeds/],
    [{ timeMs: 2 ** 53 - 1 }, /invalid time/],
    [{ timeMs: genuine.timeMs - 1 }, /is the restore point of/],
    [{ snapshotIndex: 999_999 }, /meta\/0+999999 doesn't exist/],
    [ending({ segment: 2 ** 40 }), /invalid end offset for the partition: "t"/],
    [ending({ segment: 99 }), /t ends in segment 99/],
    [ending({ position: 2 ** 60 }), /exceeds 2\^53/],
    [ending({ offset: 1 }), /has 2 offsets, expected 1/],
  ];
  for (const [change, message] of cases) {
    replace(name, encodeRestorePoint({ ...genuine, ...change }));
    await assert.rejects(restoreAt(), { name: "RestoreError", message });
  }
  replace(name, encodeRestorePoint(genuine));
  assert.deepEqual((await restoreAt()).holes, []);
  finish();
});

Deno.test("A snapshot without an open segment is rejected as malformed, without an assertion failure", () => {
  const state = stateAfter([registration(1), creation([1])]);
  Object.assign(state.partitions.get("t")!.segments[0]!, { count: 0, length: 0, bytes: 0 });
  assert.throws(() => decodeSnapshot(encodeSnapshot(state)), MalformedError);
});

Deno.test("Random modifications with valid checksums fail a restore with a clear error, and crash no node", async () => {
  const cluster = await backedUp("random");
  const { bucket, call, clock, finish, named, nextRestorePoint, put, replace, restoreAt, source } =
    cluster;
  await put(9);
  await cluster.take("a");
  const transactionalId = "open";
  const start = { timeoutMs: 600_000, owner: "" };
  const producer = await call((broker) =>
    (broker as ClusterBroker).transactionAdmin.init(transactionalId, start)
  );
  const batch = producedBatch({ ...producer, isTransactional: true });
  await call((broker) =>
    broker.openAppends().append("t", batch, { transactionalId, mayAdd: true })
  );
  await nextRestorePoint();
  cluster.stop();
  // A restore runs in its own process, so its assertion failures don't affect the cluster.
  finish();
  const moment = named("/restore-points/").at(-1)!;
  const prefix = moment.split("/")[0]!;
  const random = new SeededRandom("changes");
  const outcomes = new Set<string>();
  for (let round = 0; round < ROUNDS; round++) {
    const tails = named("/tail/");
    const name = [moment, named("/meta/").at(-1)!, tails[random.below(tails.length)]!][round % 3]!;
    const genuine = bucket.objects.get(name)!.bytes;
    const bytes = genuine.slice();
    const at = 1 + random.below(bytes.length - 33);
    const what = `round ${round}, byte ${at} of ${name}`;
    if (name.includes("/tail/")) xorPolynomial(bytes, at);
    else {
      bytes.fill([0xff, 0x7f, 0x2f, 0, 1][random.below(5)]!, at, at + 1 + random.below(4));
      renewDigest(bytes);
    }
    replace(name, bytes);
    // Reads it as a node's sweep does. There an assertion failure stops the node, even if it is
    // caught.
    const broken: Error[] = [];
    const unsubscribe = onBrokenInvariant((error) => broken.push(error));
    const read = readRestorePoint(source, moment).then((moment) =>
      readStateBefore(source, { prefix, restorePoint: moment })
    );
    await clock.settle(read).catch((error) => {
      if (!(error instanceof MalformedError) && !isObjectStoreError(error, "missing")) {
        broken.push(error);
      }
    }).finally(unsubscribe);
    assert.deepEqual(broken, [], what);
    const error = await restoreAt().then(() => null, (error) => error);
    assert.ok(
      error === null || error instanceof CorruptRestorePointError,
      `${what}: ${error?.stack}`,
    );
    assert.doesNotMatch(`${error}`, /Invariant broken/, what);
    outcomes.add(error === null ? "restored" : "refused");
    replace(name, genuine);
  }
  assert.equal(outcomes.size, 2);
});

Deno.test("The latest complete restore point is suggested if the requested one lacks an object", async () => {
  const { bucket, clock, finish, named, nextRestorePoint, open, put, restoreAt, stop } =
    await backedUp(
      "offer",
    );
  /** For each message, the objects that it added, and the last restore point before it. */
  const steps: { added: string[]; beforeMs: number }[] = [];
  await nextRestorePoint();
  for (let count = 0; count < 11; count++) {
    const before = bucket.names();
    const beforeMs = (await open()).restorePoints.at(-1)!.timeMs;
    await put(1);
    await nextRestorePoint();
    steps.push({ added: bucket.names().filter((name) => !before.includes(name)), beforeMs });
  }
  stop();
  const objects = new Map(bucket.objects);
  const backup = await open();
  const { timeMs } = backup.restorePoints.at(-1)!;
  const offer = (lostObjects = new Set<string>()) =>
    clock.settle(lastCompleteBefore(backup, { timeMs, lostObjects }));
  assert.equal(await offer(), null);
  for (const first of [10, 9, 5, 1]) {
    // A lagging replica of the bucket has the restore points, but not yet their records.
    const lacking = steps.slice(first).flatMap(({ added }) => added).filter((name) =>
      /\/(tail|segments)\//.test(name)
    );
    assert.equal(
      await offer(new Set(lacking)),
      steps[first]!.beforeMs,
      "damaged objects count as missing",
    );
    for (const name of lacking) bucket.objects.delete(name);
    assert.equal(await offer(), steps[first]!.beforeMs);
    assert.notDeepEqual((await restoreAt()).holes, []);
    assert.deepEqual((await restoreAt(steps[first]!.beforeMs)).holes, []);
    for (const [name, object] of objects) bucket.objects.set(name, object);
  }
  for (const name of named("/meta/")) bucket.objects.delete(name);
  assert.equal(await offer(), null);
  finish();
});
