/**
 * Writes dead letters to the dead-letter topic, and reads them back for a redrive. Dead letters
 * carry the headers of KIP-1191, and all go to the topic's first partition.
 *
 * The work is done in steps of bounded memory (`dead_letter_reads.ts`). Its input is a list of
 * runs: ranges of consecutive messages in the same state. An archiving run has failed permanently,
 * and awaits its dead letters.
 *
 * @module
 */

import { createHash } from "node:crypto";
import type { Clock } from "../../../world/mod.ts";
import {
  errorCodeOf,
  RejectedError,
  type SettingValues,
  UnavailableError,
  valueOf,
} from "../../common/mod.ts";
import { BatchWriter, type Message, RecordBatchError, SERVER_EPOCH } from "../../records/mod.ts";
import {
  defaultDeadLetterTopicOf,
  isBackedUp,
  logStartOffsetOf,
  NOT_BACKED_UP,
  type PartitionInfo,
  partitionName,
  type QueueInfo,
  retentionOf,
  TOPIC_SETTINGS,
  type TopicInfo,
} from "../../metadata/mod.ts";
import { type DeadLetterReads, withDeadLetterMemory } from "./dead_letter_reads.ts";
import { authorizeDeadLetters } from "./dead_letter_authorization.ts";
import { GROUP_SETTINGS, type QueueSettings } from "./queue_settings.ts";
import type { Run } from "./queue_types.ts";
import { DELIVER_AFTER, TARGET_QUEUE_HEADER } from "./control_headers.ts";
import type { NodeContext } from "../contract/mod.ts";

const HEADER_PREFIX = "__dlq.errors.";
/** Maximum number of bytes that are decoded from a dead-letter header. */
const HEADER_BYTES_MAX = 1024;
/** Maximum number of dead letters that one read returns. */
const DEAD_LETTERS_MAX = 256;
/** Maximum number of dead letters that one step writes. They are encoded in one event loop turn. */
const STEP_DEAD_LETTERS_MAX = 512;
/** Maximum number of reads from the source partition in one step. */
const STEP_READS_MAX = 32;
/** Messages at most this many offsets apart are fetched in one read. */
const READ_GAP_OFFSETS_MAX = 256;
/**
 * Minimum retention that a dead-letter topic inherits, in milliseconds. Operators need time to
 * notice a failure.
 */
const RETENTION_MS_MIN = 14 * 86_400_000;
/** Value of the `omitted` header, for a dead letter that must not contain a copy of its message. */
const OMIT_REASON = "the source topic has backup.enable=false, and this topic is backed up";
const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();

/** Dependencies for writing and reading dead letters. `broker` skips authorization. */
export type DeadLetterDeps =
  & Pick<
    NodeContext,
    "broker" | "crc32c" | "grantedAclsOf" | "metadata" | "routes" | "settings" | "storageQuotas"
  >
  & { readonly clock: Clock };

/** The queue and partition index that dead letters come from. */
export interface DeadLetterSource {
  readonly queue: QueueInfo;
  readonly index: number;
  /** The user whose quota is charged for the appended bytes. */
  readonly quotaOwner: string;
}

/** The offset of a message, and the offset of its dead letter. */
export interface LocatedDeadLetter {
  readonly offset: number;
  readonly deadLetterOffset: number;
}

/**
 * A decoded dead letter. `copy` has the original key, value and headers, or is `null` if it has
 * none of them.
 */
export interface FoundDeadLetter extends LocatedDeadLetter {
  /** The partition of the original message. */
  readonly partition: number;
  readonly attempts: number;
  readonly reason: string;
  /** Timestamp of the dead letter, in milliseconds since the Unix epoch. */
  readonly timestampMs: number;
  readonly copy: Pick<Message, "headers" | "key" | "value"> | null;
}

/** What a redrive needs of a dead letter. */
export type Redrivable = Pick<FoundDeadLetter, "copy" | "deadLetterOffset" | "offset">;

/** A committed dead letter, with the run that contains its message. */
export interface SentDeadLetter extends LocatedDeadLetter {
  readonly run: Run;
}

/**
 * A message to dead-letter. `message` is `null` if copying is disabled or the message was deleted.
 */
interface DeadMessage {
  readonly run: Run;
  readonly offset: number;
  readonly message: Message | null;
}

/**
 * A dead letter that is ready to append. `isCopy` is true if the batch contains a copy of the
 * message.
 */
interface EncodedDeadLetter extends Omit<DeadMessage, "message"> {
  readonly batch: Uint8Array;
  readonly isCopy: boolean;
}

/**
 * Writes dead letters, and resolves when they are committed. `runs` are ranges of messages that
 * have failed permanently, in offset order. One call handles only a limited number of messages from
 * their start, so the caller repeats it. The result is empty if the user who is charged for the
 * dead letters has exceeded its storage quota.
 */
export async function sendDeadLetters(
  deps: DeadLetterDeps,
  source: DeadLetterSource & { settings: QueueSettings },
  runs: readonly Run[],
): Promise<{ topic: string; deadLetters: SentDeadLetter[] }> {
  const { index, quotaOwner, queue, settings } = source;
  const topic = settings.valueOf(GROUP_SETTINGS.deadLetterTopic);
  authorizeDeadLetters(deps, source);
  const info = await deps.routes.mustFindPartition(partitionName(queue.topic, index));
  const target = await ensureDeadLetterTopic(deps, topic, { queue, source: info.topic });
  const wantsCopy = settings.valueOf(GROUP_SETTINGS.copiesMessage);
  // ⛔ Don't copy a message from a topic that is excluded from backup into a topic that is backed
  // up. Otherwise any worker could cause the message to be uploaded by rejecting it.
  const isOmitted = wantsCopy && !isBackedUp(info.topic) && isBackedUp(target);
  const isCopied = wantsCopy && !isOmitted;
  const appends = deps.broker().openAppends();
  const { decompression } = deps.routes;
  const encode = ({ message, offset, run }: DeadMessage): EncodedDeadLetter => {
    const batch = deadLetterOf(deps, { ...source, run, offset, isOmitted }, message);
    charge(deps, quotaOwner, batch);
    return { batch, isCopy: message !== null, offset, run };
  };
  const send = ({ batch, isCopy, offset, run }: EncodedDeadLetter): Promise<SentDeadLetter> => {
    return appends.append(topic, batch).then(
      (deadLetterOffset) => ({ run, offset, deadLetterOffset }),
      // If the topic permanently rejects the copy, write the headers only. They still locate the
      // message.
      (error) =>
        isCopy && isPermanentRejection(error)
          ? send(encode({ run, offset, message: null }))
          : Promise.reject(error),
    );
  };
  const step = async (reads: DeadLetterReads) => {
    if (copyDelayMs(deps, quotaOwner) > 0) return [];
    const first = firstMessagesOf(runs);
    const dead = isCopied ? await loadMessages(reads, info, first) : first;
    if (dead.length === 0) {
      throw new UnavailableError(`partition ${info.name} is temporarily unreadable`);
    }
    const afterRead = decompression.maybeYieldAfterCopy(reads.decompressedBytes);
    if (afterRead !== undefined) await afterRead;
    // Check and charge the quota without an `await` in between. Otherwise all partitions could pass
    // at once.
    if (copyDelayMs(deps, quotaOwner) > 0) return [];
    const deadLetters = dead.map(encode);
    const encodedBytes = deadLetters.reduce((sum, { batch }) => sum + batch.length, 0);
    const afterEncoding = decompression.maybeYieldAfterCopy(encodedBytes);
    if (afterEncoding !== undefined) await afterEncoding;
    return await allOf(deadLetters.map(send));
  };
  return { topic, deadLetters: await withDeadLetterMemory(deps.routes, { quotaOwner, step }) };
}

/**
 * Returns how long the user's quota delays further dead letters and redriven copies, in
 * milliseconds.
 */
export function copyDelayMs({ storageQuotas }: DeadLetterDeps, quotaOwner: string): number {
  return storageQuotas.delayMs(quotaOwner, "copies");
}

function charge({ storageQuotas }: DeadLetterDeps, quotaOwner: string, batch: Uint8Array): void {
  storageQuotas.charge(quotaOwner, "copies", batch.length);
}

function firstMessagesOf(runs: readonly Run[]): DeadMessage[] {
  const dead: DeadMessage[] = [];
  for (const run of runs) {
    for (let offset = run.first; offset < run.end; offset++) {
      if (dead.push({ run, offset, message: null }) === STEP_DEAD_LETTERS_MAX) return dead;
    }
  }
  return dead;
}

/**
 * Reads the messages for as many leading elements of `dead` as fit into one step, and returns those
 * elements.
 */
async function loadMessages(
  reads: DeadLetterReads,
  partition: PartitionInfo,
  dead: readonly DeadMessage[],
): Promise<DeadMessage[]> {
  // A message that was deleted in the meantime gets a dead letter with headers only.
  const firstOffset = logStartOffsetOf(partition);
  const found = dead.filter(({ offset }) => offset < firstOffset);
  for (let left = STEP_READS_MAX; left > 0 && !reads.isFull && found.length < dead.length; left--) {
    const offsets = [dead[found.length]!.offset];
    for (const { offset } of dead.slice(found.length + 1)) {
      if (offset - offsets.at(-1)! > READ_GAP_OFFSETS_MAX) break;
      offsets.push(offset);
    }
    const { end, messages } = await reads.read(partition.name, offsets);
    const byOffset = new Map(messages.map((message) => [message.offset, message]));
    for (const offset of offsets) {
      if (offset < end) {
        found.push({ ...dead[found.length]!, message: byOffset.get(offset) ?? null });
      }
    }
  }
  return found;
}

/**
 * Like `Promise.all()`, but waits for all promises even after a failure, because pending ones still
 * use memory.
 */
export async function allOf<T>(promises: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises);
  return await Promise.all(promises);
}

/**
 * Checks that the topic accepts dead letters. Creates it if necessary, charged to the queue's
 * owner.
 */
async function ensureDeadLetterTopic(
  { broker, metadata, settings: defaults }: DeadLetterDeps,
  topic: string,
  { queue, source }: { queue: QueueInfo; source: TopicInfo },
): Promise<{ settings: SettingValues }> {
  const { acceptsDeadLetters } = TOPIC_SETTINGS;
  // Only the default topic inherits retention. A custom one may also serve sources that need longer
  // retention.
  const retentionMs = topic === defaultDeadLetterTopicOf(queue) ? retentionOf(source).ms : null;
  // A dead letter may outlive its original, so it must not have fewer replicas.
  const replicas = metadata.state.replicasFor(source.replicationFactor);
  const settings = {
    ...replicas > defaults.get("replicationFactor") && { "replication.factor": `${replicas}` },
    [acceptsDeadLetters.name]: "true",
    ...!isBackedUp(source) && NOT_BACKED_UP,
    ...retentionMs !== null && { "retention.ms": `${Math.max(retentionMs, RETENTION_MS_MIN)}` },
  };
  const found = await broker().describeTopic(topic) ??
    await broker().createTopic(topic, { partitions: 1, settings }, { owner: queue.owner });
  if (valueOf(acceptsDeadLetters, found.settings)) return found;
  throw new RejectedError(
    `topic ${topic} does not accept dead letters: set ${acceptsDeadLetters.name}=true on it`,
  );
}

function deadLetterOf(
  deps: DeadLetterDeps,
  { index, isOmitted, offset, queue, run }: DeadLetterSource & {
    run: Run;
    offset: number;
    isOmitted: boolean;
  },
  copied: Message | null,
): Uint8Array {
  const dlqHeaders = Object.entries({
    topic: queue.topic,
    partition: index,
    offset,
    group: queue.name,
    "delivery.count": run.attempts,
    message: run.cause,
    "queue.id": queue.id,
    ...isOmitted && { omitted: OMIT_REASON },
  }).map(([name, value]) => ({ name: HEADER_PREFIX + name, value: ENCODER.encode(`${value}`) }));
  const { headers = [], key = null, value = null } = copied ?? {};
  // ⛔ The id includes the time of the failure. A redriven message may fail again, and that must not
  // be deduplicated.
  const id = `letter ${queue.id} ${index} ${offset} ${run.dateMs}`;
  return idempotentBatchOf(deps, id, { key, value, headers: [...dlqHeaders, ...headers] });
}

/**
 * Redrives a message whose original was deleted: appends the copy from its dead letter to the
 * source partition. A header makes the topic's other queues skip it. Resolves with true when it is
 * committed, or with false if the topic permanently rejects it.
 */
export async function appendRedrivenCopy(
  deps: DeadLetterDeps,
  { index, quotaOwner, queue }: DeadLetterSource,
  { copy, deadLetterOffset, offset }: Redrivable,
): Promise<boolean> {
  const headers = [
    { name: TARGET_QUEUE_HEADER, value: ENCODER.encode(queue.name) },
    ...copy!.headers.filter(({ name }) => name !== TARGET_QUEUE_HEADER && name !== DELIVER_AFTER),
  ];
  const id = `again ${queue.id} ${index} ${offset} ${deadLetterOffset}`;
  const batch = idempotentBatchOf(deps, id, { ...copy!, headers });
  charge(deps, quotaOwner, batch);
  try {
    await deps.broker().openAppends().append(partitionName(queue.topic, index), batch);
    return true;
  } catch (error) {
    if (isPermanentRejection(error)) return false;
    throw error;
  }
}

function isPermanentRejection(error: unknown): boolean {
  return errorCodeOf(error) === "tooLarge" || error instanceof RecordBatchError;
}

/**
 * Encodes a one-message batch. The producer id is derived from `id`, so a retry by the next leader
 * is deduplicated.
 */
function idempotentBatchOf(
  { clock, crc32c }: DeadLetterDeps,
  id: string,
  message: NonNullable<FoundDeadLetter["copy"]>,
): Uint8Array {
  const writer = new BatchWriter();
  writer.add({ ...message, offset: 0, timestampMs: Math.round(clock.wallMs()) });
  const producerId = createHash("sha256").update(id).digest().readBigUInt64BE() >> 1n;
  const producer = { producerId, producerEpoch: SERVER_EPOCH, baseSequence: 0 };
  return writer.finish({ leaderEpoch: 0, crc32c, producer });
}

/**
 * Reads dead letters from `offset`, and returns those of the given queue. `end` is the offset for
 * the next read.
 *
 * @param source `index` selects a source partition, or all if `null`.
 */
export async function findDeadLetters(
  reads: DeadLetterReads,
  { index, queue }: { queue: QueueInfo; index: number | null },
  { count = DEAD_LETTERS_MAX, offset, topic }: { topic: string; offset: number; count?: number },
): Promise<{ deadLetters: FoundDeadLetter[]; end: number }> {
  const offsets = Array.from({ length: count }, (_, at) => offset + at);
  const { end, messages } = await reads.read(topic, offsets);
  const deadLetters = messages.flatMap(
    ({ headers, key, offset: deadLetterOffset, timestampMs, value }) => {
      const textOf = (name: string) => {
        const value = headers.find((header) => header.name === HEADER_PREFIX + name)?.value;
        return value ? DECODER.decode(value.subarray(0, HEADER_BYTES_MAX)) : "";
      };
      const numberOf = (name: string) =>
        /^\d{1,15}$/.test(textOf(name)) ? Number(textOf(name)) : null;
      const offset = numberOf("offset");
      const partition = numberOf("partition");
      const isFromQueue = numberOf("queue.id") === queue.id && partition === (index ?? partition);
      if (!isFromQueue || offset === null || partition === null) return [];
      const copied = headers.filter(({ name }) => !name.startsWith(HEADER_PREFIX));
      const copy = key || value || copied.length > 0 ? { key, value, headers: copied } : null;
      const attempts = numberOf("delivery.count") ?? 0;
      const reason = textOf("message");
      return [{ deadLetterOffset, partition, offset, attempts, reason, timestampMs, copy }];
    },
  );
  return { deadLetters, end };
}
