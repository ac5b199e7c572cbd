/**
 * One instance of a copy job. It fences the previous instance, and copies data in transactions
 * until it is fenced itself. It aborts some transactions, and may stop in the middle of one.
 *
 * @module
 */

import { parsePartitionName } from "../../../server/metadata/mod.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import type { SimKafkaClient } from "../clients/kafka_client.ts";
import type { SeededRandom } from "../world/mod.ts";
import { Caller, NonRetriableError, type TransactionDeps } from "./caller.ts";
import type { Job } from "./history.ts";

/** The coordinator aborts a transaction after this time. */
export const TRANSACTION_TIMEOUT_MS = 4000;
/**
 * A topic with a short retention that is deleted occasionally. Some transactions also write to it.
 */
export const BRIEF_TOPIC = "brief";

const SESSION_MS = 30_000;
const INPUTS_MAX = 4;

/** Expected errors that stop an instance: a newer instance has fenced it, or it timed out. */
const EXPECTED: ReadonlySet<number> = new Set([
  ERROR_CODES.FENCED_INSTANCE_ID,
  ERROR_CODES.ILLEGAL_GENERATION,
  ERROR_CODES.INVALID_PRODUCER_EPOCH,
  ERROR_CODES.PRODUCER_FENCED,
  ERROR_CODES.REBALANCE_IN_PROGRESS,
  ERROR_CODES.UNKNOWN_MEMBER_ID,
  ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION,
]);

/** Returns the partition for which a job's group commits its offset. */
export function offsetPartitionOf({ outputs, source }: Job): string {
  return source ?? outputs[0]!;
}

/** One instance of a copy job. `TransactionLoad` starts and replaces the instances. */
export class Copier {
  readonly #job: Job;
  readonly #deps: TransactionDeps;
  readonly #random: SeededRandom;
  readonly #caller: Caller;
  readonly #transactionalId: string;
  readonly #isOldProtocol: boolean;
  #producer = { producerId: -1n, producerEpoch: -1 };
  #member = { memberId: "", generationId: -1 };
  /** The next sequence number by partition. */
  readonly #sequences: Map<string, number> = new Map();

  constructor(
    job: Job,
    deps: TransactionDeps,
    { name, random }: { name: string; random: SeededRandom },
  ) {
    this.#job = job;
    this.#deps = deps;
    this.#random = random;
    this.#caller = new Caller(name, deps, random);
    // The same id fences the previous instance. With a different id, only the group fences it.
    this.#transactionalId = `${job.name}-${random.below(2)}`;
    this.#isOldProtocol = random.chance(0.5);
  }

  /**
   * Resolves when the instance is fenced, stops at random, or `isOver` returns true between two
   * transactions.
   */
  async run(isOver: () => boolean): Promise<void> {
    const { clock, onFailure, thinkMsMax } = this.#deps;
    try {
      await this.#init();
      await this.#join();
      let position: number | null = await this.#caller.position(
        this.#job.name,
        offsetPartitionOf(this.#job),
      );
      while (position !== null && !isOver()) {
        position = await this.#copy(position);
        await sleep(clock, this.#random.between(0, thinkMsMax));
      }
    } catch (error) {
      const isExpected = error instanceof NonRetriableError && EXPECTED.has(error.code);
      if (!isExpected) onFailure(`${this.#caller.name} ends: ${(error as Error).stack}`);
    } finally {
      this.#caller.close("any");
      this.#caller.close("coordinator");
    }
  }

  /** The producer identity that each transactional request carries. */
  get #identity() {
    return { transactionalId: this.#transactionalId, ...this.#producer };
  }

  async #init(): Promise<void> {
    const request = { ...this.#identity, transactionTimeoutMs: TRANSACTION_TIMEOUT_MS };
    this.#become(
      await this.#coordinate("init", (client) => client.ask("InitProducerId", 4, request)),
    );
  }

  #become({ producerEpoch, producerId }: { producerId: bigint; producerEpoch: number }): void {
    this.#producer = { producerId, producerEpoch };
    this.#sequences.clear();
    this.#caller.hasRepeated = false;
  }

  /** Joins the group as a static member, which fences the previous instance. */
  async #join(): Promise<void> {
    const group = { groupId: this.#job.name, groupInstanceId: "only" };
    const { generationId, memberId } = await this.#coordinate(
      "join",
      (client) =>
        client.ask("JoinGroup", 5, {
          ...group,
          memberId: "",
          protocolType: "consumer",
          sessionTimeoutMs: SESSION_MS,
          rebalanceTimeoutMs: 1000,
          protocols: [{ name: "any", metadata: new Uint8Array(0) }],
        }),
    );
    this.#member = { generationId, memberId };
    const assignments = [{ memberId, assignment: new Uint8Array(1) }];
    await this.#coordinate(
      "sync",
      (client) => client.ask("SyncGroup", 3, { ...group, ...this.#member, assignments }),
    );
  }

  /** Runs one transaction. Returns the input offset after it, or `null` if the instance stops. */
  async #copy(position: number): Promise<number | null> {
    const { clock, history, isCalm } = this.#deps;
    const random = this.#random;
    const { inputs, next } = await this.#read(position);
    if (inputs.length === 0) return next;
    const attempt = history.begin();
    const values = inputs.map((input) => `${this.#job.name} ${attempt.number} ${input}`);
    const isBrief = !this.#deps.isBackground && random.chance(0.3);
    const outputs = [...this.#job.outputs, ...isBrief ? [BRIEF_TOPIC] : []];
    const plan = isCalm() ? 1 : random.between(0, 1);
    if (this.#isOldProtocol) await this.#addPartitions(outputs);
    const written = Promise.all(outputs.map((output) => this.#write(output, values)));
    if (plan < 0.1) {
      // The abort overtakes the batches, which are then rejected or aborted.
      const settled = written.catch(() => {});
      await sleep(clock, random.between(0, 10));
      this.#caller.hasRepeated = true;
      await this.#end(false);
      await settled;
      return position;
    }
    await written;
    await this.#sendPosition(next);
    if (plan < 0.11) return null;
    if (plan < 0.16) await sleep(clock, random.between(0, 600));
    const isCommit = plan < 0.14 || plan >= 0.3;
    if (isCommit) attempt.state = "asked";
    await this.#end(isCommit, () => {
      if (!isCommit) return;
      attempt.state = "committed";
      history.committedMs.set(this.#job.name, clock.nowMs());
    });
    return isCommit ? next : position;
  }

  async #read(position: number): Promise<{ inputs: number[]; next: number }> {
    const count = 1 + this.#random.below(INPUTS_MAX);
    const { source } = this.#job;
    if (source === null) {
      return {
        inputs: Array.from({ length: count }, (_, at) => position + at),
        next: position + count,
      };
    }
    const { messages, to } = await this.#caller.read(source, position, {
      maxBytes: 1000,
      waitMs: 300,
    });
    return {
      inputs: messages.slice(0, count).map(([offset]) => offset),
      next: messages[count]?.[0] ?? to,
    };
  }

  async #addPartitions(partitions: readonly string[]): Promise<void> {
    const byTopic = Map.groupBy(partitions.map(parsePartitionName), ({ topic }) => topic);
    const request = {
      v3AndBelowTransactionalId: this.#transactionalId,
      v3AndBelowProducerId: this.#producer.producerId,
      v3AndBelowProducerEpoch: this.#producer.producerEpoch,
      v3AndBelowTopics: [...byTopic].map(([name, each]) => ({
        name,
        partitions: each.map(({ index }) => index),
      })),
    };
    await this.#coordinate("add partitions", async (client) => {
      const { resultsByTopicV3AndBelow: topics } = await client.ask(
        "AddPartitionsToTxn",
        3,
        request,
      );
      const codes = topics.flatMap((topic) =>
        topic.resultsByPartition.map((each) => each.partitionErrorCode)
      );
      return { errorCode: codes.find((code) => code !== ERROR_CODES.OPERATION_NOT_ATTEMPTED)! };
    });
  }

  /** Sends one or two batches. The second doesn't wait for the response to the first. */
  async #write(partition: string, values: readonly string[]): Promise<void> {
    const { index, topic: name } = parsePartitionName(partition);
    const { producerEpoch: epoch, producerId } = this.#producer;
    const cut = partition === BRIEF_TOPIC ? 0 : this.#random.below(values.length);
    const unanswered = [values.slice(0, cut), values.slice(cut)].filter((some) => some.length > 0)
      .map((values) => {
        const sequence = this.#sequences.get(partition) ?? 0;
        this.#sequences.set(partition, sequence + values.length);
        return producedBatch({ values, producerId, epoch, sequence, isTransactional: true });
      });
    const send = async (client: SimKafkaClient, records: Uint8Array, at: number) => {
      if (at > 0) await sleep(this.#deps.clock, this.#random.between(0, 4));
      const { responses } = await client.ask("Produce", this.#isOldProtocol ? 9 : 12, {
        transactionalId: this.#transactionalId,
        acks: -1,
        timeoutMs: 5000,
        topicData: [{ name, partitionData: [{ index, records }] }],
      });
      return responses[0]!.partitionResponses[0]!;
    };
    await this.#caller.call(
      `write ${partition} [${values}] in epoch ${epoch}`,
      "any",
      async (client) => {
        for (
          const response of await Promise.all(
            unanswered.map((records, at) => send(client, records, at)),
          )
        ) {
          // With the old protocol, the transaction may include a topic that has since been deleted.
          const isRecreated = partition === BRIEF_TOPIC &&
            response.errorCode === ERROR_CODES.INVALID_TXN_STATE;
          if (isRecreated) return { errorCode: ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION };
          if (response.errorCode !== ERROR_CODES.NONE) return response;
          unanswered.shift();
        }
        return { errorCode: ERROR_CODES.NONE };
      },
    );
  }

  async #sendPosition(committedOffset: number): Promise<void> {
    const request = { ...this.#identity, groupId: this.#job.name };
    if (this.#isOldProtocol) {
      await this.#coordinate("add offsets", (client) => client.ask("AddOffsetsToTxn", 3, request));
    }
    const { index: partitionIndex, topic: name } = parsePartitionName(
      offsetPartitionOf(this.#job),
    );
    await this.#coordinate(`send position ${committedOffset}`, async (client) => {
      const { topics } = await client.ask("TxnOffsetCommit", this.#isOldProtocol ? 3 : 5, {
        ...request,
        memberId: this.#member.memberId,
        groupInstanceId: "only",
        generationIdOrMemberEpoch: this.#member.generationId,
        topics: [{
          name,
          partitions: [{ partitionIndex, committedOffset, committedMetadata: null }],
        }],
      });
      return topics[0]!.partitions[0]!;
    });
  }

  async #end(committed: boolean, onDone?: () => void): Promise<void> {
    const request = { ...this.#identity, committed };
    const next = await this.#coordinate(
      `${committed ? "commit" : "abort"} in epoch ${request.producerEpoch}`,
      (client) => client.ask("EndTxn", this.#isOldProtocol ? 3 : 5, request),
    );
    onDone?.();
    if (!this.#isOldProtocol) this.#become(next);
    // With the old protocol, no broker can keep a late request out of the next transaction of the
    // same epoch.
    else if (this.#caller.hasRepeated) await this.#init();
  }

  #coordinate<T extends { errorCode: number }>(
    what: string,
    ask: (client: SimKafkaClient) => Promise<T>,
  ): Promise<T> {
    return this.#caller.call(`${this.#transactionalId}: ${what}`, "coordinator", ask);
  }
}
