/**
 * Uses every feature of a damaged node. Like real clients, the probes retry until they succeed.
 * Each returns a verdict, which runs when all announced losses are known.
 *
 * @module
 */

import assert from "node:assert/strict";
import { pause } from "../cluster/load.ts";
import {
  acquire,
  commitOffset,
  consume,
  endTransaction,
  initProducer,
  KafkaError,
  type Message,
  produce,
  QUEUE,
  readTopic,
} from "./clients.ts";
import type { Operator } from "./operator.ts";
import { HttpError, type Site } from "./site.ts";
import { type Contents, DEAD_LETTERS, USER, type Written } from "./template.ts";

/** Throws if a probe saw wrong data. */
export type Verdict = () => void;

const RETRY_MS = 100;
/**
 * The value of the message that the probes append to each topic. A reader is finished when it
 * arrives.
 */
const LAST = "last";
/**
 * INVALID_PRODUCER_EPOCH, INVALID_TXN_STATE, INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED,
 * TRANSACTION_ABORTABLE.
 */
const FENCED_CODES = [47, 48, 49, 90, 120];
/** OUT_OF_ORDER_SEQUENCE_NUMBER and UNKNOWN_PRODUCER_ID. Clients then start a new sequence. */
const SEQUENCE_CODES = [45, 59];

/** The clients of one trial. */
export class Probes {
  /** The requests that have not succeeded yet, with their last errors. */
  readonly pending: Map<string, string> = new Map();
  readonly #site: Site;
  readonly #operator: Operator;
  readonly #contents: Contents;
  readonly #signal: AbortSignal;

  constructor(site: Site, deps: { contents: Contents; operator: Operator; signal: AbortSignal }) {
    this.#site = site;
    this.#operator = deps.operator;
    this.#contents = structuredClone(deps.contents);
    this.#signal = deps.signal;
  }

  /** Runs all probes concurrently. */
  async useAll(): Promise<Verdict[]> {
    const topics = Object.keys(this.#contents.topics);
    if (this.#operator.isMetadataUnknown) await this.#recreateTopics(topics);
    else await this.#retry("user", () => this.#site.http(`GET /users/${USER}`));
    const verdicts = await Promise.all([
      this.#retryLastBatch(),
      this.#endTransactions(),
      this.#lookUpKeys(),
      this.#drain("jobs", () => this.#acceptJobs()),
      this.#drain("cursor", async () => [await consume(this.#site) ?? assert.fail("no message")]),
      ...Object.keys(this.#contents.commits).map((group) => this.#resumeGroup(group)),
      ...topics.map((topic) => this.#appendLast(topic)),
    ]);
    await this.#retry("dead letters", () => this.#site.http(`GET ${QUEUE}/dead-letters`));
    return [...verdicts, ...await this.readAll()];
  }

  /** Reads all topics. */
  readAll(): Promise<Verdict[]> {
    return Promise.all(Object.keys(this.#contents.topics).map((topic) => this.#read(topic)));
  }

  /** The last step of the remedy, which only the operator knows how to do. */
  async #recreateTopics(names: readonly string[]): Promise<void> {
    for (const name of names) await this.#site.http("POST /topics", { name }).catch(nullOn([409]));
    await this.#site.http("PATCH /topics/compacted", { settings: { "cleanup.policy": "compact" } });
  }

  async #appendLast(topic: string): Promise<Verdict> {
    const site = this.#site;
    const what = `produce to ${topic}`;
    const message = { key: LAST, value: LAST };
    const isTransactional = topic === "transactional";
    const offset = await this.#retry(what, async () => {
      const producer = await initProducer(site, isTransactional ? "alternating" : null);
      const offset = await this.#retry(what, () => produce(site, { ...message, topic, producer }));
      if (isTransactional) {
        await this.#retry(what, () => endTransaction(site, producer, { committed: true }));
      }
      return offset;
    });
    const written = this.#contents.topics[topic]!;
    // Copy the offset, because the retry of a lost batch changes it.
    const previousOffset = written.at(-1)!.offset;
    written.push({ ...message, offset });
    return () =>
      assert.ok(
        offset > previousOffset || this.#operator.mayReuseOffsets(topic),
        `${topic} reused offset ${offset}`,
      );
  }

  /** A retry of an acknowledged batch must not append it again, unless it was lost. */
  async #retryLastBatch(): Promise<Verdict> {
    const topic = "idempotent";
    const written = this.#contents.topics[topic]!;
    const last = written.at(-1)!;
    const producer = this.#contents.producers.idempotent;
    producer.sequence--;
    const offset = await this.#retry(
      "retry a batch",
      () => produce(this.#site, { ...last, topic, producer }).catch(nullOn(SEQUENCE_CODES)),
    );
    return () => {
      if (offset === last.offset) return;
      if (offset === null) {
        return assert.ok(this.#operator.isDamaged(topic), "a producer was forgotten");
      }
      assert.ok(this.#operator.isLost(topic, last), "a retry was appended again");
      last.offset = offset;
    };
  }

  /** Commits one open transaction, and aborts the other. */
  async #endTransactions(): Promise<Verdict> {
    const site = this.#site;
    const operator = this.#operator;
    const { producers, topics } = this.#contents;
    await this.#retry("abort", () => initProducer(site, "abandoned"));
    const isFenced = null ===
      await this.#retry(
        "commit",
        () => endTransaction(site, producers.open, { committed: true }).catch(nullOn(FENCED_CODES)),
      );
    if (!isFenced) return () => {};
    await this.#retry("restart a producer", () => initProducer(site, "open"));
    for (const message of topics.transactional!) {
      if (message.state === "open") message.state = "aborted";
    }
    return () =>
      assert.ok(
        operator.rebuiltBy || operator.isDamaged("$offsets") || operator.isDamaged("transactional"),
        "a producer was fenced",
      );
  }

  async #resumeGroup(group: string): Promise<Verdict> {
    const read = async () => {
      const { partitions } = await this.#site.http<
        { partitions: { committedOffset: number | null }[] }
      >(`GET /topics/plain/offsets?group=${group}`);
      return partitions[0]!.committedOffset;
    };
    const before = await this.#retry(group, read);
    const commits = this.#contents.commits[group]!;
    await this.#retry(group, () => commitOffset(this.#site, { group, offset: 1 }));
    const after = await this.#retry(group, read);
    return () => {
      const allowed = this.#operator.isDamaged("$offsets") ? [null, ...commits] : [commits.at(-1)];
      assert.ok(
        allowed.some((offset) => offset === before) && after === 1,
        `${group} is at ${before}, then at ${after}`,
      );
    };
  }

  async #lookUpKeys(): Promise<Verdict> {
    const versions = Map.groupBy(this.#contents.topics.compacted!, ({ key }) => key);
    const found = new Map<string, Message | null>();
    for (const key of versions.keys()) {
      const lookUp = () =>
        this.#site.http<Message>(`GET /topics/compacted/keys/${key}`).catch(nullOn([404]));
      found.set(key, await this.#retry("key lookup", lookUp));
    }
    return () => {
      for (const [key, all] of versions) {
        const allowed = this.#operator.isLost("compacted", all.at(-1)!)
          ? [null, ...all]
          : all.slice(-1);
        assert.ok(
          allowed.some((each) => each?.value === found.get(key)?.value),
          `${key} has a wrong value`,
        );
      }
    };
  }

  async #acceptJobs(): Promise<string[]> {
    const jobs = await acquire(this.#site, 100);
    const receipts = jobs.map(({ receipt }) => receipt);
    if (jobs.length > 0) {
      await this.#retry("accept", () => this.#site.http(`POST ${QUEUE}/accept`, { receipts }));
    }
    return jobs.map(({ value }) => value);
  }

  /** Consumes from the queue or the shared cursor. */
  async #drain(topic: string, next: () => Promise<string[]>): Promise<Verdict> {
    const values: string[] = [];
    while (!values.includes(LAST)) values.push(...await this.#retry(`consume ${topic}`, next));
    return () => {
      // A recovery takes the last readable cursor, even if the backup repairs the segment
      // afterwards.
      const hasCorruptCursor = topic === "cursor" &&
        this.#site.transcript.some((line) => /found a corrupt frame.*[=/]cursor\b/.test(line));
      const mayRedeliver = hasCorruptCursor || this.#operator.isDamaged(topic);
      this.#compare(topic, {
        values: mayRedeliver ? [...new Set(values)] : values,
        isAllowed: ({ state }) => state === undefined || (state === "consumed" && mayRedeliver),
        isRequired: ({ state }) => state === undefined,
      });
    };
  }

  async #read(topic: string): Promise<Verdict> {
    const messages = await this.#retry(`read ${topic}`, async () => {
      const messages = await readTopic(this.#site, topic);
      assert.ok(messages.some(({ value }) => value === LAST), "the last message is not visible");
      return messages;
    });
    return () => {
      // A queue that has lost records may write a dead letter again.
      const mayRepeat = topic === DEAD_LETTERS && this.#operator.isDamaged("jobs");
      const values = messages.map(({ value }) => value);
      this.#compare(topic, {
        values: mayRepeat ? [...new Set(values)] : values,
        isAllowed: ({ state }) => state !== "aborted",
        isRequired: ({ state }) => state !== "aborted" && state !== "overwritten",
      });
      if (mayRepeat) return;
      for (const { key, offset, value } of messages) {
        const written = this.#contents.topics[topic]!.find((each) => each.value === value)!;
        assert.ok(
          key === written.key && offset === written.offset,
          `${topic} changed at offset ${offset}`,
        );
      }
    };
  }

  #compare(
    topic: string,
    { isAllowed, isRequired, values }:
      & { values: readonly string[] }
      & Record<"isAllowed" | "isRequired", (message: Written) => boolean>,
  ): void {
    const written = this.#contents.topics[topic]!;
    assert.equal(new Set(values).size, values.length, `${topic} has duplicates`);
    for (const value of values) {
      const message = written.find((each) => each.value === value);
      assert.ok(message, `${topic} has a changed message: ${value.slice(0, 40)}`);
      assert.ok(
        isAllowed(message),
        `${topic} delivered the ${message.state} offset ${message.offset}`,
      );
    }
    // If a restore couldn't find a log's end and said so, the messages from the restored end on are
    // an announced loss. The probe's own message was appended there.
    const probe = written.find(({ value }) => value === LAST);
    const endOffset = probe && this.#operator.mayReuseOffsets(topic) ? probe.offset : Infinity;
    const missing = written.filter((each) => each === probe || each.offset < endOffset).filter((
      each,
    ) => isRequired(each) && !values.includes(each.value) && !this.#operator.isLost(topic, each));
    assert.ok(
      missing.length === 0,
      `${topic} silently lost offsets ${missing.map(({ offset }) => offset)}`,
    );
  }

  async #retry<T>(what: string, request: () => Promise<T>): Promise<T> {
    this.pending.set(what, "no response");
    for (;; await pause(RETRY_MS)) {
      this.#signal.throwIfAborted();
      try {
        const result = await request();
        this.pending.delete(what);
        return result;
      } catch (error) {
        this.pending.set(what, `${error}`);
      }
    }
  }
}

/** Returns an error handler that turns these HTTP statuses or Kafka error codes into `null`. */
function nullOn(codes: readonly number[]): (error: unknown) => null {
  return (error) => {
    if (error instanceof HttpError && codes.includes(error.status)) return null;
    if (error instanceof KafkaError && codes.includes(error.code)) return null;
    throw error;
  };
}
