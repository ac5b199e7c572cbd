/**
 * Denial-of-service attacks by unauthenticated clients and by a user with few ACLs. The user
 * `mallory` is authorized for topics, groups and transactional ids with the prefix `mallory`, and
 * can read the topic `shared`.
 *
 * @module
 */

import { crc32cByTables } from "../../storage/mod.ts";
import { concatBytes } from "../../world/mod.ts";
import { encodeBatch, keyedBatch } from "../../tests/helpers/records/mod.ts";
import { type Attacker, signed, sleep, zstdBatchOf } from "./attacker.ts";

/** The initial rebalance delay of new groups plus a margin, in milliseconds. */
const JOINED_MS = 5000;
/** Duration of the measurement without an attack, in milliseconds. */
const QUIET_MS = 10_000;
const LONG_BYTES = 15_000_000;
const HOUR_MS = 3_600_000;
const ENCODER = new TextEncoder();

/**
 * Prepares an attack, and returns the function that runs it. When attacks run concurrently, all are
 * prepared first. Otherwise one attack could exhaust the user's partition limit, and the others
 * would have no topic.
 */
export type Attack = (attacker: Attacker) => Run | Promise<Run>;
type Run = () => Promise<unknown>;

const letters = (count: number) => new Uint8Array(count).fill(0x61);
const times = (count: number, send: (i: number) => Promise<unknown>) =>
  Promise.all(Array.from({ length: count }, (_, i) => send(i)));
const commit = (attacker: Attacker, group: string) =>
  attacker.http("POST", `groups/${group}/offsets`, {
    topic: "shared",
    offsets: [{ partition: 0, offset: 0 }],
  });

/** All attacks, keyed by their name in the report. */
export const ATTACKS: Readonly<Record<string, Attack>> = {
  "no attack": () => () => sleep(QUIET_MS),
  "unauthenticated requests for console files, never read": (attacker) => () => {
    const request = `GET /main.js HTTP/1.1\r\nHost: 127.0.0.1:${attacker.port}\r\n\r\n`;
    return attacker.sendUnread(300, { bytes: ENCODER.encode(request.repeat(16)), login: false });
  },
  "an unauthorized batch with 1,000,000 headers": (attacker) => {
    const headers = Array(10_000).fill({ name: "", value: null });
    const message = { timestampMs: 0, key: null, value: null, headers };
    const messages = Array.from({ length: 100 }, (_, offset) => ({ ...message, offset }));
    const batch = encodeBatch(messages, { leaderEpoch: -1, crc32c: crc32cByTables });
    return () => attacker.http("POST", "topics/secret/batches?partition=0", batch);
  },
  "a message with 8,000,000 headers, read by HTTP": async (attacker) => {
    const count = 8_000_000;
    const topic = await attacker.createTopic();
    const bytes = new Uint8Array(2 * count);
    for (let i = 1; i < bytes.length; i += 2) bytes[i] = 1;
    await attacker.produce(zstdBatchOf({ headers: { count, bytes } }));
    return () => attacker.http("GET", `${topic}/messages?offset=0&limit=1`);
  },
  "100 batches that decompress to 16 MB each, read as batches and as JSON": async (attacker) => {
    const value = new Uint8Array(16_000_000);
    const topic = await attacker.createTopic();
    const bytes = concatBytes([Uint8Array.of(0), signed(value.length), value]);
    await attacker.produce(zstdBatchOf({ headers: { count: 1, bytes } }), { count: 100 });
    return async () => {
      await attacker.http("GET", `${topic}/batches?offset=0`);
      await attacker.http("GET", `${topic}/messages?limit=100`);
    };
  },
  "100 batches that decompress to 31 MB each, over the limit": async (attacker) => {
    const batch = zstdBatchOf({ value: letters(31_000_000) });
    await attacker.createTopic();
    return () => attacker.produce(batch, { count: 100 });
  },
  "100 topics with 10,000 partitions": (attacker) => async () => {
    const client = await attacker.connect();
    for (let i = 0; i < 100; i++) {
      await attacker.ask(client, `REGISTER ${attacker.name}-${i} partitions=10000`);
    }
  },
  "99,000 topics by one Metadata request": (attacker) => async () => {
    const kafka = await attacker.connectByKafka();
    const topics = Array.from({ length: 99_000 }, (_, i) => ({ name: `${attacker.name}-${i}` }));
    await kafka.ask("Metadata", 4, { topics, allowAutoTopicCreation: true });
    attacker.note("responded");
  },
  "100,000 consumer groups": (attacker) => async () => {
    // The first group starts the node's group coordinator.
    await commit(attacker, attacker.name);
    await times(100, async (client) => {
      const kafka = await attacker.connectByKafka();
      for (let i = 0; i < 1000; i++) {
        const { errorCode } = await kafka.ask("ConsumerGroupHeartbeat", 0, {
          groupId: `${attacker.name}-${client}-${i}`,
          memberId: "a",
          memberEpoch: 0,
          rebalanceTimeoutMs: 60_000,
          subscribedTopicNames: ["shared"],
          topicPartitions: [],
        });
        attacker.note(`code ${errorCode}`);
      }
    });
  },
  "100,000 committed offsets in another user's topic": (attacker) => () =>
    times(100, async (client) => {
      for (let i = 0; i < 1000; i++) await commit(attacker, `${attacker.name}-${client}-${i}`);
    }),
  "200 groups with 4 MB of metadata per member": async (attacker) => {
    const protocols = [{ name: "range", metadata: new Uint8Array(4_000_000) }];
    const member = {
      memberId: "",
      protocolType: "consumer",
      protocols,
      sessionTimeoutMs: 1_800_000,
      rebalanceTimeoutMs: 1_800_000,
    };
    // The first group starts the node's group coordinator.
    await commit(attacker, attacker.name);
    return async () => {
      for (let i = 0; i < 200; i++) {
        const kafka = await attacker.connectByKafka();
        // The response arrives after the initial rebalance delay.
        kafka.ask("JoinGroup", 3, { groupId: `${attacker.name}-${i}`, ...member }).then(
          ({ errorCode }) => attacker.note(`code ${errorCode}`),
          () => attacker.note("closed"),
        );
      }
      await sleep(JOINED_MS);
    };
  },
  "1,000 clients that never read responses": async (attacker) => {
    const client = await attacker.connect();
    const value = "x".repeat(200_000);
    await attacker.createTopic();
    for (let i = 0; i < 100; i++) await attacker.ask(client, `PUT ${attacker.name} ${value}`);
    const path = `topics/${attacker.name}/batches?offset=0`;
    return () => attacker.httpUnread(1000, { method: "GET", path });
  },
  "10 searches that almost match a message of 15 MB": async (attacker) => {
    const topic = await attacker.createTopic();
    await attacker.produce(zstdBatchOf({ value: letters(LONG_BYTES) }));
    return () =>
      times(
        10,
        () => attacker.http("GET", `${topic}/messages?offset=0&search=ab${"a".repeat(998)}`),
      );
  },
  "10 searches in keys of 15 MB and of 6 KB": async (attacker) => {
    const topic = await attacker.createTopic({ isCompacted: true });
    for (let i = 0; i < 8; i++) {
      await attacker.produce(zstdBatchOf({ key: letters(LONG_BYTES + i), value: letters(1) }));
    }
    const rows = Array.from(
      { length: 1000 },
      (_, i) => ({ key: `${i}`.padStart(6000, "a"), value: "v" }),
    );
    await attacker.produce(keyedBatch(rows, { codec: "zstd" }));
    return () => times(10, () => attacker.http("GET", `${topic}/keys?search=${"a".repeat(199)}b`));
  },
  "round-robin key lookups in 6 topics of 200,000 keys": async (attacker) => {
    const topics: string[] = [];
    const rows = Array.from({ length: 200_000 }, (_, i) => ({ key: `key-${i}`, value: "v" }));
    const batches = Array.from(
      { length: 4 },
      (_, i) => keyedBatch(rows.slice(50_000 * i, 50_000 * (i + 1)), { codec: "zstd" }),
    );
    for (let i = 0; i < 6; i++) {
      const name = `${attacker.name}-${i}`;
      topics.push(await attacker.createTopic({ name, isCompacted: true }));
      for (const batch of batches) await attacker.produce(batch, { name });
    }
    return async () => {
      for (const topic of [...topics, ...topics]) await attacker.http("GET", `${topic}/keys/key-1`);
    };
  },
  "300 long polls for a key in 5,000 partitions": async (attacker) => {
    const topic = await attacker.createTopic({ isCompacted: true, partitions: 5000 });
    return () => times(300, (i) => attacker.http("GET", `${topic}/keys/k${i}?waitMs=5000`));
  },
  "60 unread values and 60 unread lists of keys, of 15 MB": async (attacker) => {
    const topic = await attacker.createTopic({ isCompacted: true });
    await attacker.produce(zstdBatchOf({ key: letters(1), value: letters(LONG_BYTES) }));
    const paths = [`${topic}/keys/a`, `${topic}/keys`];
    return () => times(2, (i) => attacker.httpUnread(60, { method: "GET", path: paths[i]! }));
  },
  "60 unread pages and 60 unread live streams, of 15 MB": async (attacker) => {
    const topic = await attacker.createTopic();
    await attacker.produce(zstdBatchOf({ value: letters(LONG_BYTES) }));
    const paths = [`${topic}/messages?offset=0`, `${topic}/messages/live?offset=0`];
    return () => times(2, (i) => attacker.httpUnread(60, { method: "GET", path: paths[i]! }));
  },
  "60 unread queue messages of 15 MB": async (attacker) => {
    const queue = `${await attacker.createTopic()}/queues/${attacker.name}`;
    await attacker.produce(zstdBatchOf({ value: letters(LONG_BYTES) }), { count: 60 });
    await attacker.http("PUT", queue, { settings: {} });
    return () => attacker.httpUnread(60, { method: "POST", path: `${queue}/acquire` });
  },
  "32 queue messages of 15 MB, rejected together": async (attacker) => {
    const queue = `${await attacker.createTopic()}/queues/${attacker.name}`;
    const receipts: string[] = [];
    await attacker.produce(zstdBatchOf({ value: letters(LONG_BYTES) }), { count: 32 });
    for (let i = 0; i < 32; i++) {
      receipts.push(...await attacker.take(`${queue}/acquire?leaseMs=${HOUR_MS}`));
    }
    return async () => {
      await attacker.http("POST", `${queue}/reject`, { receipts });
      await sleep(QUIET_MS);
    };
  },
  "queue messages of 1 MB, repeatedly rejected and redriven": async (attacker) => {
    const queue = `${await attacker.createTopic()}/queues/${attacker.name}`;
    await attacker.produce(zstdBatchOf({ value: letters(1_000_000) }), { count: 10 });
    await attacker.http("PUT", queue, { settings: {} });
    return async () => {
      for (let round = 0; round < 20; round++) {
        for (let i = 0; i < 10; i++) await attacker.http("POST", `${queue}/jobs/0/${i}/reject`, {});
        await attacker.http("POST", `${queue}/redrive`, {});
      }
    };
  },
  "300 renewals among 16,000 leases, and messages delayed by a year": async (attacker) => {
    const queues = `${await attacker.createTopic()}/queues/${attacker.name}`;
    await attacker.produce(
      keyedBatch(Array.from({ length: 2000 }, () => ({ key: null, value: "job" }))),
    );
    let receipts: string[] = [];
    for (let i = 0; i < 16; i++) {
      receipts = await attacker.take(`${queues}-${i >> 1}/acquire?limit=1000&leaseMs=${HOUR_MS}`);
      await attacker.http("POST", `${queues}-${i >> 1}/renew`, { receipts, leaseMs: HOUR_MS });
    }
    return async () => {
      const one = { receipts: receipts.slice(0, 1), leaseMs: HOUR_MS };
      for (let i = 0; i < 300; i++) await attacker.http("POST", `${queues}-7/renew`, one);
      await attacker.http("POST", `${queues}-7/release`, { receipts, delayMs: 365 * 24 * HOUR_MS });
    };
  },
  "50 queues on 10,000 partitions": async (attacker) => {
    const queues = `${await attacker.createTopic({ partitions: 10_000 })}/queues/${attacker.name}`;
    return async () => {
      for (let i = 0; i < 50; i++) await attacker.http("PUT", `${queues}-${i}`, { settings: {} });
      await attacker.http("GET", "queues");
    };
  },
  "300 commits in a transaction with 460 large offsets": async (attacker) => {
    const { name } = attacker;
    const kafka = await attacker.connectByKafka();
    await attacker.createTopic({ partitions: 460 });
    await kafka.ask("FindCoordinator", 1, { key: name, keyType: 1 });
    const init = () =>
      kafka.ask("InitProducerId", 0, { transactionalId: name, transactionTimeoutMs: 600_000 });
    let producer = await init();
    for (let attempts = 0; producer.errorCode !== 0 && attempts < 50; attempts++) {
      await sleep(200);
      producer = await init();
    }
    const { producerEpoch, producerId } = producer;
    const who = { transactionalId: name, groupId: name, producerId, producerEpoch };
    await kafka.ask("AddOffsetsToTxn", 0, who);
    const commit = async (count: number, committedMetadata: string) => {
      const partitions = Array.from(
        { length: count },
        (_, partitionIndex) => ({ partitionIndex, committedOffset: 0, committedMetadata }),
      );
      const { topics } = await kafka.ask("TxnOffsetCommit", 0, {
        ...who,
        topics: [{ name, partitions }],
      });
      attacker.note(`code ${topics[0]!.partitions[0]!.errorCode}`);
    };
    await commit(460, "x".repeat(4096));
    return async () => {
      for (let i = 0; i < 300; i++) await commit(1, "");
    };
  },
};
