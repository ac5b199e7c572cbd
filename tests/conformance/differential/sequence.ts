/**
 * Plays one sequence on both servers.
 *
 * @module
 */

import { withLimit } from "../../../server/common/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { type Difference, differences, normalize, plain } from "./comparison.ts";
import { INTENDED, type Intended, STALE_WATERMARK, UNUSED_PARTITION } from "./intended.ts";
import { timeoutMs } from "./log_requests.ts";
import type { Server } from "./server.ts";
import {
  type Area,
  type Body,
  type RequestStep,
  resolve,
  type Session,
  type Step,
  textOf,
} from "./steps.ts";
import { pause } from "../../cluster/load.ts";

const CHANGES_METADATA = /^(Create|DeleteTopics|DeleteAcls|DeleteRecords|.*AlterConfigs)/;
const READS = /Describe|^List|Fetch$|^Metadata|^Find|^OffsetFor/;
const WAITS_FOR_MEMBERS = /^(Join|Sync)Group$/;
/**
 * A request waits for other members if neither server responds within this time, in milliseconds.
 */
const WAITING_MS = 200;
const RESPONSE_MS_MAX = 20_000;
const WATERMARK_AGE_MS_MAX = 260;

/** Both servers, and the counts of a run. */
export interface Pair {
  readonly servers: readonly [kafka: Server, walrus: Server];
  readonly restart: (node: number) => Promise<void>;
  readonly counts: { requests: number; restarts: number; readonly intended: Map<Intended, number> };
}

interface Exchange {
  readonly step: RequestStep;
  readonly requests: readonly Body[];
  readonly responses: readonly Promise<Body>[];
}

/**
 * Returns the unlisted differences, each with the number of steps before it. Stops where the states
 * diverge.
 */
export async function play(
  pair: Pair,
  { area, steps }: { area: Area; steps: readonly Step[] },
): Promise<(Difference & { stepCount: number })[]> {
  const sequence = new Sequence(pair);
  const found = [];
  for (const [i, step] of [...area.setUp, ...steps].entries()) {
    if ("api" in step) await sequence.send(step);
    else if (!area.hasMembers || step.restart !== await pair.servers[1].coordinator()) {
      await pair.restart(step.restart);
    }
    const stepCount = Math.max(0, i + 1 - area.setUp.length);
    for (const each of sequence.unlisted.splice(0)) found.push({ ...each, stepCount });
    if (sequence.hasDiverged) break;
  }
  await sequence.cleanUp();
  return found;
}

class Sequence {
  readonly unlisted: Difference[] = [];
  hasDiverged = false;
  #history = "";
  #hadOpenTransaction = false;
  readonly #pair: Pair;
  readonly #clock = new RealClock();
  readonly #prefix = `${crypto.randomUUID().slice(0, 8)}-`;
  readonly #sessions: readonly Session[];
  readonly #waiting: Set<Exchange> = new Set();

  constructor(pair: Pair) {
    this.#pair = pair;
    const startMs = Date.now() - 60_000;
    this.#sessions = pair.servers.map(() => ({ prefix: this.#prefix, startMs, known: new Map() }));
  }

  async send(step: RequestStep): Promise<void> {
    const { counts, servers } = this.#pair;
    const { api } = step;
    const mayEnd = /^(EndTxn|InitProducerId)$/.test(api);
    const transaction = mayEnd ? await this.#describeTransaction() : null;
    const skipsMarker = mayEnd && await this.#hasUnusedPartition(transaction);
    this.#hadOpenTransaction = transaction?.transactionState === "Ongoing";
    const requests = this.#sessions.map((session) => resolve(step.body, session));
    const exchange = {
      step,
      requests,
      responses: servers.map((each, i) => each.ask(api, requests[i], step)),
    };
    counts.requests++;
    this.#history += `${api} ${textOf(step.body)}\n`;
    if (WAITS_FOR_MEMBERS.test(api)) this.#waiting.add(exchange);
    else await this.#compare(exchange);
    if (api.endsWith("Group")) await this.#compareAnswered();
    if (CHANGES_METADATA.test(api)) await Promise.all(servers.map((each) => each.awaitMetadata()));
    if (skipsMarker) {
      this.#count(UNUSED_PARTITION);
      this.hasDiverged = true;
    }
    if (mayEnd) {
      await Promise.all(servers.map((each) => each.awaitMarkers(`${this.#prefix}id`)));
    }
  }

  async cleanUp(): Promise<void> {
    const topics = ["a", "b"].map((name) => ({ name: this.#prefix + name }));
    for (const server of this.#pair.servers) server.abandonRequests();
    await Promise.all(
      this.#pair.servers.map((each) => each.ask("DeleteTopics", { topics, timeoutMs })),
    );
  }

  #count(intended: Intended): void {
    const { intended: counts } = this.#pair.counts;
    counts.set(intended, (counts.get(intended) ?? 0) + 1);
  }

  /** Returns the state of Kafka's transaction. */
  async #describeTransaction(): Promise<Body> {
    const { transactionStates } = await this.#pair.servers[0].ask("DescribeTransactions", {
      transactionalIds: [`${this.#prefix}id`],
    });
    return transactionStates[0];
  }

  /** Whether Kafka's open transaction has a partition without a message. */
  async #hasUnusedPartition(transaction: Body): Promise<boolean> {
    const [kafka] = this.#pair.servers;
    const name = `${this.#prefix}a`;
    const added = transaction.topics.find(({ topic }: Body) => topic === name);
    if (added === undefined) return false;
    const { topics } = await kafka.ask("DescribeProducers", {
      topics: [{ name, partitionIndexes: added.partitions }],
    });
    return topics[0].partitions.some(({ activeProducers }: Body) =>
      activeProducers.every((each: Body) => each.currentTxnStartOffset < 0)
    );
  }

  /** Compares the waiting requests that either server has answered. */
  async #compareAnswered(): Promise<void> {
    const waiting = [...this.#waiting];
    const answered = await Promise.all(
      waiting.map(({ responses }) => withLimit(this.#clock, WAITING_MS, Promise.race(responses))),
    );
    for (const exchange of waiting.filter((_, i) => answered[i])) {
      this.#waiting.delete(exchange);
      if (!this.hasDiverged) await this.#compare(exchange);
    }
  }

  async #compare(
    { requests, responses, step, step: { api, body, learn, version } }: Exchange,
    { mayBeStale } = { mayBeStale: true },
  ): Promise<void> {
    // Kafka never responds to some invalid requests.
    const mayHang = api === "AlterConfigs" || textOf(body).includes('"records":null');
    const limitMs = WAITS_FOR_MEMBERS.test(api) || mayHang ? 10 * WAITING_MS : RESPONSE_MS_MAX;
    const [kafka, walrus] = await Promise.all(responses.map(async (promise, i) => {
      const response = await withLimit(this.#clock, limitMs, promise)
        ? await promise
        : { errorCode: "no response" };
      const session = this.#sessions[i]!;
      const request = requests[i];
      if (typeof response.errorCode !== "string") learn?.(session.known, response, request);
      return normalize(response, { request, session });
    }));

    const found = [...differences(kafka, walrus)];
    if (mayBeStale && found.length > 0 && found.every((each) => isStaleWatermark(each, body))) {
      this.#count(STALE_WATERMARK);
      await pause(WATERMARK_AGE_MS_MAX);
      const again = responses.with(1, this.#pair.servers[1].ask(api, requests[1], step));
      return await this.#compare({ requests, responses: again, step }, { mayBeStale: false });
    }
    const { known } = this.#sessions[0]!;
    const context = { known, request: body, hadOpenTransaction: this.#hadOpenTransaction };
    const summary = `${api} ${version} ${textOf(plain(kafka))}`;
    for (
      const each of INTENDED.filter(({ divergesAt }) => divergesAt?.(summary, context))
    ) {
      this.#count(each);
      this.hasDiverged = true;
    }
    for (const each of found) {
      const difference = {
        ...each,
        api,
        version,
        ...context,
        history: this.#history,
        kafkaResponse: summary,
      };
      const intended = INTENDED.find(({ matches }) => matches?.(difference));
      if (intended === undefined) this.unlisted.push(difference);
      else this.#count(intended);
      const isRejectedByBoth = each.field === "error" &&
        [each.kafka, each.walrus].every((name) => name.includes("_"));
      if (!READS.test(api) && !isRejectedByBoth && !intended?.keepsState) this.hasDiverged = true;
    }
  }
}

/**
 * Whether a fetch has another watermark than Kafka's, but still tells its consumer that there is
 * more to read.
 */
function isStaleWatermark(
  { field, walrusItem }: Pick<Difference, "field" | "walrusItem">,
  { isolationLevel }: Body,
): boolean {
  if (!["fetched", "highWatermark", "lastStableOffset"].includes(field)) return false;
  const { fetchOffset, nextOffset } = JSON.parse(walrusItem.fetched);
  if (field === "fetched" && nextOffset > fetchOffset) return false;
  const end = isolationLevel === 1 ? walrusItem.lastStableOffset : walrusItem.highWatermark;
  return end > nextOffset;
}
