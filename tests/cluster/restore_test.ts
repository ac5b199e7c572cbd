/**
 * Three nodes under load lose all their disks, and one command restores them. The backup runs every
 * second. If `WALRUS_TEST_EFFORT` is 10 or more, it runs at the default interval of one minute, and
 * the test asserts a recovery point objective of two minutes.
 *
 * @module
 */

import assert from "node:assert/strict";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { type Message, type NewMessage, WalrusClient } from "../../client/mod.ts";
import { readRestorePoint } from "../../server/features/backup/mod.ts";
import { Backup } from "../../server/features/backup/restore/mod.ts";
import { crc32cByTables as crc32c } from "../../storage/mod.ts";
import type { ObjectStore } from "../../world/mod.ts";
import { DirectoryStore } from "../../world/real/directory_store.ts";
import { RealClock } from "../../world/real/mod.ts";
import { S3Store } from "../../world/real/s3/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { usersBy } from "../helpers/users.ts";
import {
  inFolder,
  skippable,
  startS3Server,
  testEffort,
  whyNoS3Server,
} from "../helpers/world/mod.ts";
import {
  loseAllDisks,
  openTransaction,
  pause,
  restoreFirstNode,
  type RunningCluster,
  stepsOf,
  until,
  walrus,
  withCluster,
} from "./mod.ts";

const PARTITIONS = ["orders", "orders/1", "orders/2", "logs"];
const IS_LONG = testEffort() >= 10;
const EVERY_SECONDS = IS_LONG ? 60 : 1;
const WINDOW_MS = 120_000;
const ENVIRONMENT = {
  WALRUS_BACKUP_INTERVAL_MS: `${1000 * EVERY_SECONDS}`,
  WALRUS_MAX_SEGMENT_ENTRIES: IS_LONG ? "20000" : "300",
  WALRUS_MONITOR_CHECK_MS: "500",
};

const textOf = (bytes: Uint8Array | null) => bytes && new TextDecoder().decode(bytes);

/**
 * Derives a message from its partition and offset. Some are large enough to need their own object.
 */
function messageAt(partition: string, offset: number): NewMessage {
  const value = `${partition} ${offset} `.repeat(offset % 500 === 7 ? 100_000 : 1 + offset % 9);
  const headers = [{ name: "trace", value: `${offset}` }];
  return { value, key: `key ${offset % 7}`, headers, timestampMs: 1_700_000_000_000 + offset };
}

function assertIsAt(
  partition: string,
  { headers, key, offset, timestampMs, value }: Message,
): void {
  const texts = headers.map(({ name, value }) => ({ name, value: textOf(value) }));
  const found = { value: textOf(value), key: textOf(key), headers: texts, timestampMs };
  assert.deepEqual(found, messageAt(partition, offset));
}

async function readAll(client: WalrusClient, partition: string): Promise<Message[]> {
  const all: Message[] = [];
  for (let offset = 0;;) {
    const { messages, nextOffset } = await client.fetch(partition, offset);
    if (nextOffset === offset) return all;
    all.push(...messages);
    offset = nextOffset;
  }
}

/** Writes to each partition with one batch in flight, and commits an offset after it. */
class Load {
  /** By partition: the acknowledgement time and end offset of each batch. */
  readonly ends = new Map(PARTITIONS.map((name) => [name, [{ atMs: 0, end: 0 }]]));
  readonly #done: Promise<unknown>;
  #isStopped = false;

  constructor(client: WalrusClient) {
    this.#done = Promise.allSettled(PARTITIONS.map(async (name) => {
      const partition = name === "orders" ? "orders/0" : name;
      for (let end = 0; !this.#isStopped; await pause(20)) {
        const batch = Array.from({ length: 10 }, (_, i) => messageAt(name, end + i));
        assert.equal((await client.produce(partition, batch)).offset, end);
        end += batch.length;
        this.ends.get(name)!.push({ atMs: Date.now(), end });
        await client.commit(partition, end, { group: "billing" });
      }
    }));
  }

  /** Returns the end offset that was acknowledged at time `ms`. */
  endAt(partition: string, ms: number): number {
    return this.ends.get(partition)!.findLast(({ atMs }) => atMs <= ms)!.end;
  }

  async stop(client: WalrusClient): Promise<void> {
    this.#isStopped = true;
    await client.close();
    await this.#done;
  }
}

function connect({ nodes: [first] }: RunningCluster, options = {}): Promise<WalrusClient> {
  const password = readOwnerToken(first!.options.dataDir);
  return WalrusClient.connect(first!.clientAddress, { ...LONG_TIMEOUT, password, ...options });
}

/** Creates other kinds of topics, and all state other than messages. */
async function prepare(client: WalrusClient, running: RunningCluster): Promise<void> {
  await client.createTopic("orders", { partitions: 3 });
  await client.createTopic("logs", { settings: { "retention.ms": 86_400_000 } });
  for (const name of ["mails", "payments", "mistake"]) await client.register(name);
  await client.produce("mails", ["done", "taken", "waiting"]);
  await client.http("PUT /v1/topics/mails/queues/senders", {
    settings: { "share.record.lock.duration.ms": 3_600_000 },
  });
  const jobs = client.queue("mails", "senders", { autoAccept: true })[Symbol.asyncIterator]();
  await (await jobs.next()).value!.accept();
  await jobs.return!();
  assert.equal(textOf(await client.get("mails")), "done");
  await client.transaction((transaction) => transaction.put("payments", "committed"));
  const { leader_node: leader } = await client.state("payments");
  await openTransaction(running.clientPorts[leader - 1]!, { id: "open", topic: "payments" });
  await client.put("payments", "behind an open one");
  await client.produce("mistake", [0, 1, 2].map((offset) => messageAt("mistake", offset)));
  await usersBy(client).setPassword("alice", "sesame");
  await usersBy(client).grant("alice", [{ operation: "read", resource: "topic", name: "logs" }]);
}

async function loseAndRestore(
  t: Deno.TestContext,
  store: ObjectStore,
  environment: Record<string, string> = {},
): Promise<void> {
  const step = stepsOf(t);
  const from = ["--bucket", store.url];
  const bucket = { ...environment, WALRUS_BUCKET: store.url };
  const run = (...args: string[]) => walrus([...args, ...from], bucket);
  const newest = async () => {
    const backup = await Backup.open({ store, clock: new RealClock(), crc32c });
    return await readRestorePoint(backup, backup.restorePoints.at(-1)!.name);
  };
  /** Waits for a complete restore point that started after this call, and returns its time. */
  const nextRestorePoint = async () => {
    const afterMs = Date.now();
    let foundMs = 0;
    await pause(EVERY_SECONDS * 1000);
    await until("the backup has a newer moment", async () => {
      await pause(200);
      const { partitions, startMs, timeMs } = await newest();
      foundMs = timeMs;
      return startMs > afterMs && !partitions.some(({ isUnresponsive }) => isUnresponsive);
    });
    return foundMs;
  };
  await withCluster({ ...ENVIRONMENT, ...bucket }, async (running) => {
    const old = await connect(running, { timeoutMs: 30_000 });
    await prepare(old, running);
    const load = new Load(old);
    let lostMs = 0;
    let beforeMistake: string[] = [];
    try {
      // On a busy host, a restore point can start before the first acknowledgement.
      await until(
        "each partition has messages",
        () => PARTITIONS.every((name) => load.endAt(name, Date.now()) > 10),
      );
      await step("--topic --as restores a deleted topic into the running cluster", async () => {
        await old.commit("mistake", 2, { group: "billing" });
        beforeMistake = ["--at", new Date(await nextRestorePoint()).toISOString()];
        // S3 timestamps have a resolution of one second, so a restore point's time may be slightly
        // in the future.
        await pause(1000);
        await old.http("DELETE /v1/topics/mistake");
        await nextRestorePoint();
        const { clientAddress, options } = running.nodes[1]!;
        const into = ["--addr", clientAddress, "--data-dir", options.dataDir];
        const asked = ["restore", "--topic", "mistake", "--as", "back", ...into];
        const { error } = await run(...asked);
        const [, lastTime] = /it was deleted. The last restore point with it is --at (\S+)/.exec(
          error,
        )!;
        assert.ok(lastTime! >= beforeMistake[1]!, error);
        const ran = await run(...asked, "--at", lastTime!);
        assert.equal(ran.code, 0, ran.error);
        const messages = await readAll(old, "back");
        assert.deepEqual(messages.map(({ offset }) => offset), [0, 1, 2]);
        for (const message of messages) assertIsAt("mistake", message);
        assert.equal((await old.produce("back", ["next"])).offset, 3);
        assert.match((await run(...asked, ...beforeMistake)).error, /back .*exists/);
        assert.match(ran.out, /without the offsets of 1 group/);
        const same = await run(...asked.with(4, "mistake"), ...beforeMistake);
        assert.match(same.out, /as mistake, with the offsets of 1 group/, same.error);
        const offsets = await old.http("GET /v1/topics/mistake/offsets?group=billing");
        assert.match(JSON.stringify(offsets), /"committedOffset":2/);
        await old.http("DELETE /v1/topics/mistake");
        await nextRestorePoint();
        const copy = ["restore", "--topic", "orders", "--as", "copy", ...into, ...beforeMistake];
        const copying = await run(...copy);
        assert.equal(copying.code, 0, copying.error);
        const copied = await readAll(old, "copy/2");
        const atMs = Date.parse(beforeMistake[1]!);
        const acknowledged = load.endAt("orders/2", atMs);
        assert.ok(
          copied.length > 0 && copied.length <= acknowledged + 10,
          `${copied.length} copied, ${acknowledged} acknowledged`,
        );
        for (const message of copied) assertIsAt("orders/2", message);
      });
      await pause(Math.random() * EVERY_SECONDS * 1000);
      lostMs = await loseAllDisks(running);
    } finally {
      await load.stop(old).catch(() => {});
    }

    await step("the backup worker has read the logs, unless one was just deleted", () => {
      const lines = running.nodes.flatMap(({ options }) => running.logOf(options.nodeId));
      const repeated = lines.filter((line) => /retrying an upload through/.test(line));
      return Promise.resolve(assert.ok(repeated.length < 3, repeated.join("\n")));
    });
    await step("dump, verify and --dry-run read the backup without a cluster", async () => {
      assert.equal((await run("dump", "payments")).out, "committed\nbehind an open one\n");
      assert.match((await run("verify")).out, /No problems found/);
      assert.match((await run("restore", "--dry-run")).out, /^orders +3 +[\d,]+ +\S+ .B$/m);
    });
    const { startMs, timeMs } = await newest();
    assert.equal(await restoreFirstNode(running), timeMs);
    const [first, ...others] = running.nodes;
    for (const { options } of others) {
      const { out } = await walrus(["join-token", "--data-dir", first!.options.dataDir]);
      options.environment = { ...options.environment, WALRUS_JOIN_TOKEN: out.trim() };
    }
    await running.restart();
    await using client = await connect(running);

    await step(`Messages are restored as of ${lostMs - startMs} ms before the loss`, async () => {
      for (const name of PARTITIONS) {
        const partition = name === "orders" ? "orders/0" : name;
        const messages = await readAll(client, partition);
        const { length } = messages;
        const promised = load.endAt(name, Math.max(startMs - 1, IS_LONG ? lostMs - WINDOW_MS : 0));
        assert.ok(promised > 10 && length >= promised, `${name} has ${length} of ${promised}`);
        for (const [offset, message] of messages.entries()) {
          assert.equal(message.offset, offset);
          assertIsAt(name, message);
        }
        const position =
          ((await client.offsets(partition, { group: "billing" }))[0]!.committedOffset)!;
        assert.ok(position >= promised - 10 && position <= length, `${name}: cursor ${position}`);
        assert.equal((await client.produce(partition, ["next"])).offset, length);
      }
    });
    await step(
      "Settings, queues, the shared cursor, transactions and users are restored",
      async () => {
        const logs = await client.http<{ retention: { ms: number } }>("GET /v1/topics/logs");
        assert.equal(logs.retention.ms, 86_400_000);
        assert.equal(textOf(await client.get("mails")), "taken");
        const jobs = client.queue("mails", "senders", { autoAccept: true })[Symbol.asyncIterator]();
        assert.equal(textOf((await jobs.next()).value!.value), "taken");
        await jobs.return!();
        await client.transaction((transaction) => transaction.put("payments", "new"));
        await until("the open transaction is aborted", async () => {
          const values = (await readAll(client, "payments")).map(({ value }) => textOf(value));
          assert.deepEqual(values, ["committed", "behind an open one", "new"]);
          return true;
        });
        await assert.rejects(client.offsets("mistake"), /unknown topic/);
        await using alice = await connect(running, { user: "alice", password: "sesame" });
        assertIsAt("logs", (await alice.fetch("logs", 0)).messages[0]!);
        await assert.rejects(alice.put("logs", "x"), /alice is not authorized/);
      },
    );
    await step("The new cluster is fully replicated, and has its own backup", async () => {
      const { clientAddress, options: { dataDir } } = running.nodes[0]!;
      const asked = ["cli", "--addr", clientAddress, "--data-dir", dataDir];
      const check = await walrus([...asked, "check", "--within", "120s"]);
      assert.equal(check.code, 0, check.out + check.error);
      assert.match(check.out, /NOTE the cluster was restored, and lacks /);
      assert.doesNotMatch(check.out, /may have lost|more partitions/);
      await using client = await connect(running);
      assert.equal((await client.state("logs")).lossy_segments, 0, "it would raise an alert");
      await until("the bucket has two clusters", async () => {
        await pause(200);
        return await newest().then(() => false, ({ message }) => /of 2 clusters/.test(message));
      });
    });
  });
}

Deno.test("A cluster that has lost all disks is restored from a backup directory", (t) =>
  inFolder((folder) => loseAndRestore(t, new DirectoryStore(folder))));

Deno.test({
  ...skippable("A cluster that has lost all disks comes back from S3", whyNoS3Server()),
  fn: async (t) => {
    await using s3 = await startS3Server();
    const parts = {
      clock: new RealClock(),
      crc32c,
      environment: (name: string) => s3.environment[name],
    };
    await loseAndRestore(t, new S3Store("s3://backups/prod", parts), s3.environment);
  },
});
