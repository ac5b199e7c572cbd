/**
 * Dead letters: written to their topic, and read again to send them back. They have the headers of KIP-1191, and all go
 * to the topic's first partition.
 *
 * @module
 */

import { createHash } from "node:crypto";
import type { Crc32c } from "../../../storage/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import {
  errorCodeOf,
  RejectedError,
  type SettingValues,
  UnavailableError,
  valueOf,
} from "../../common/mod.ts";
import { BatchWriter, type Message, RecordBatchError } from "../../records/mod.ts";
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
import type { Routes } from "../../partitions/mod.ts";
import type { StorageQuotas } from "../../quotas/mod.ts";
import { type DeadLetterReads, withDeadLetterMemory } from "./dead_letter_reads.ts";
import {
  type DeadLetterAuthorizationParts,
  mustAuthorizeDeadLetters,
} from "./dead_letter_authorization.ts";
import { GROUP_SETTINGS, type QueueSettings } from "./queue_settings.ts";
import type { Run } from "./queue_types.ts";
import { DELIVER_AFTER, ONLY_FOR, SERVER_EPOCH } from "./control_headers.ts";

const HEADER = "__dlq.errors.";
/** How much of such a header is read, bytes. */
const HEADER_BYTES_MAX = 1024;
/** Maximum number of letters that one read returns. */
const DEAD_LETTERS_MAX = 256;
/** Maximum number of letters that one step writes. They are encoded in one turn of the event loop. */
const STEP_DEAD_LETTERS_MAX = 512;
/** Maximum number of reads of the source in one step. */
const STEP_READS_MAX = 32;
/** Dead messages with at most this many offsets between them are read together. */
const NEAR_OFFSETS = 256;
/** Minimum retention that a dead-letter topic inherits, milliseconds. Somebody needs time to notice the failure. */
const RETENTION_MS_MIN = 14 * 86_400_000;
/** The header `omitted` of a letter that may not have its message. */
const OMITTED = "the source topic has remote.storage.enable=false, and this topic is backed up";
const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();

/** What dead letters need. */
export interface DeadLetterParts extends DeadLetterAuthorizationParts {
  readonly routes: Routes;
  readonly clock: Clock;
  readonly crc32c: Crc32c;
  readonly storageQuotas: StorageQuotas;
  /** Checks no rights. */
  readonly broker: () => {
    describeTopic(topic: string): Promise<{ settings: SettingValues } | null>;
    createTopic(
      topic: string,
      spec: { partitions: number; settings: SettingValues },
      options: { owner: string },
    ): Promise<{ settings: SettingValues }>;
    offsets(partition: string): Promise<{ first: number; next: number; stable: number }>;
    openAppends(): { append(partition: string, batch: Uint8Array): Promise<number> };
  };
}

/** A queue in one partition. */
export interface DeadLetterSource {
  readonly queue: QueueInfo;
  readonly index: number;
  /** The user whose quota the appended bytes count toward. */
  readonly payer: string;
}

/** A letter, and the offset of its message. */
export interface LocatedDeadLetter {
  readonly offset: number;
  readonly deadLetterOffset: number;
}

/** A letter that was read. `copy`: key, value and headers of its message, if it has any of these. */
export interface FoundDeadLetter extends LocatedDeadLetter {
  /** The partition of its message. */
  readonly partition: number;
  readonly attempts: number;
  readonly reason: string;
  /** When it was written, milliseconds since 1970. */
  readonly timestampMs: number;
  readonly copy: Pick<Message, "headers" | "key" | "value"> | null;
}

/** A letter that is committed, with the run of its message. */
export interface SentDeadLetter extends LocatedDeadLetter {
  readonly run: Run;
}

/** A message that gets a letter. `message`: `null` if it isn't copied, or was deleted. */
interface DeadMessage {
  readonly run: Run;
  readonly offset: number;
  readonly message: Message | null;
}

/** A letter that is not appended yet. `isCopy`: its batch holds the dead message. */
interface EncodedDeadLetter extends Omit<DeadMessage, "message"> {
  readonly batch: Uint8Array;
  readonly isCopy: boolean;
}

/**
 * Writes the letters for the first messages of the dying runs, which are in the order of their offsets. Resolves when
 * they are committed; with none, if the payer has exceeded its quota meanwhile.
 */
export async function sendDeadLetters(
  parts: DeadLetterParts,
  source: DeadLetterSource & { settings: QueueSettings },
  runs: readonly Run[],
): Promise<{ topic: string; letters: SentDeadLetter[] }> {
  const { index, payer, queue, settings } = source;
  const topic = settings.valueOf(GROUP_SETTINGS.deadLetterTopic);
  mustAuthorizeDeadLetters(parts, source);
  const info = await parts.routes.mustFindPartition(partitionName(queue.topic, index));
  const target = await mustAcceptDeadLetters(parts, topic, { queue, source: info.topic });
  const wantsCopy = settings.valueOf(GROUP_SETTINGS.copiesMessage);
  // ⛔ Otherwise any worker could put a message into the bucket by rejecting it.
  const isOmitted = wantsCopy && !isBackedUp(info.topic) && isBackedUp(target);
  const isCopied = wantsCopy && !isOmitted;
  const appends = parts.broker().openAppends();
  const { unpacking } = parts.routes;
  const encode = ({ message, offset, run }: DeadMessage): EncodedDeadLetter => {
    const batch = deadLetterOf(parts, { index, payer, queue, run, offset, isOmitted }, message);
    charge(parts, payer, batch);
    return { batch, isCopy: message !== null, offset, run };
  };
  const send = ({ batch, isCopy, offset, run }: EncodedDeadLetter): Promise<SentDeadLetter> => {
    return appends.append(topic, batch).then(
      (deadLetterOffset) => ({ run, offset, deadLetterOffset }),
      // The topic would never take the copy. The letter still says where the message is.
      (error) =>
        isCopy && isNeverTaken(error)
          ? send(encode({ run, offset, message: null }))
          : Promise.reject(error),
    );
  };
  const step = async (reads: DeadLetterReads) => {
    if (copyDelayMs(parts, payer) > 0) return [];
    const first = firstMessagesOf(runs);
    const dead = isCopied ? await withMessages(reads, info, first) : first;
    if (dead.length === 0) throw new UnavailableError(`${info.name} can't be read now`);
    const afterRead = unpacking.maybeYieldAfterCopy(reads.decompressedBytes);
    if (afterRead !== undefined) await afterRead;
    // ⛔ In the turn of the charge. Otherwise the steps of all partitions would pass together.
    if (copyDelayMs(parts, payer) > 0) return [];
    const letters = dead.map(encode);
    const encodedBytes = letters.reduce((sum, { batch }) => sum + batch.length, 0);
    const afterEncoding = unpacking.maybeYieldAfterCopy(encodedBytes);
    if (afterEncoding !== undefined) await afterEncoding;
    return await allOf(letters.map(send));
  };
  return { topic, letters: await withDeadLetterMemory(parts.routes, { payer, step }) };
}

/** Returns how long the user's quota delays further letters and redriven messages, in milliseconds. */
export function copyDelayMs({ storageQuotas }: DeadLetterParts, payer: string): number {
  return storageQuotas.delayMs(payer, "copies");
}

function charge({ storageQuotas }: DeadLetterParts, payer: string, batch: Uint8Array): void {
  storageQuotas.charge(payer, "copies", batch.length);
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

/** Returns the first of `dead` with their messages, as many as one step reads. */
async function withMessages(
  reads: DeadLetterReads,
  partition: PartitionInfo,
  dead: readonly DeadMessage[],
): Promise<DeadMessage[]> {
  // A message that was deleted meanwhile gets a letter with the headers alone.
  const firstOffset = logStartOffsetOf(partition);
  const found = dead.filter(({ offset }) => offset < firstOffset);
  for (let left = STEP_READS_MAX; left > 0 && !reads.isFull && found.length < dead.length; left--) {
    const offsets = [dead[found.length]!.offset];
    for (const { offset } of dead.slice(found.length + 1)) {
      if (offset - offsets.at(-1)! > NEAR_OFFSETS) break;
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

/** Like `Promise.all()`, but waits for all after a failure, too: until then their bytes are in memory. */
export async function allOf<T>(promises: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises);
  return await Promise.all(promises);
}

/** Creates the topic if it isn't there. It is part of the share of whoever has created the queue. */
async function mustAcceptDeadLetters(
  { broker }: DeadLetterParts,
  topic: string,
  { queue, source }: { queue: QueueInfo; source: TopicInfo },
): Promise<{ settings: SettingValues }> {
  const { acceptsDeadLetters } = TOPIC_SETTINGS;
  // A topic with another name may get the letters of other sources, which must be kept for longer.
  const retentionMs = topic === defaultDeadLetterTopicOf(queue) ? retentionOf(source).ms : null;
  const settings = {
    [acceptsDeadLetters.name]: "true",
    ...!isBackedUp(source) && NOT_BACKED_UP,
    ...retentionMs !== null && { "retention.ms": `${Math.max(retentionMs, RETENTION_MS_MIN)}` },
  };
  const found = await broker().describeTopic(topic) ??
    await broker().createTopic(topic, { partitions: 1, settings }, { owner: queue.owner });
  if (valueOf(acceptsDeadLetters, found.settings)) return found;
  throw new RejectedError(
    `topic ${topic} takes no dead letters: set ${acceptsDeadLetters.name}=true on it`,
  );
}

function deadLetterOf(
  parts: DeadLetterParts,
  { index, isOmitted, offset, queue, run }: DeadLetterSource & {
    run: Run;
    offset: number;
    isOmitted: boolean;
  },
  copied: Message | null,
): Uint8Array {
  const own = Object.entries({
    topic: queue.topic,
    partition: index,
    offset,
    group: queue.name,
    "delivery.count": run.attempts,
    message: run.cause,
    "queue.id": queue.id,
    ...isOmitted && { omitted: OMITTED },
  }).map(([name, value]) => ({ name: HEADER + name, value: ENCODER.encode(`${value}`) }));
  const { headers = [], key = null, value = null } = copied ?? {};
  // ⛔ With the date of the death: a message that was sent back may die again, and that letter is no repetition.
  const id = `letter ${queue.id} ${index} ${offset} ${run.dateMs}`;
  return batchOnce(parts, id, { key, value, headers: [...own, ...headers] });
}

/** Appends the message of a letter to its partition again, for this queue only. Resolves when that is committed; with false, if the topic never takes it. */
export async function appendAgain(
  parts: DeadLetterParts,
  { index, payer, queue }: DeadLetterSource,
  { copy, deadLetterOffset, offset }: FoundDeadLetter,
): Promise<boolean> {
  const headers = [
    { name: ONLY_FOR, value: ENCODER.encode(queue.name) },
    ...copy!.headers.filter(({ name }) => name !== ONLY_FOR && name !== DELIVER_AFTER),
  ];
  const id = `again ${queue.id} ${index} ${offset} ${deadLetterOffset}`;
  const batch = batchOnce(parts, id, { ...copy!, headers });
  charge(parts, payer, batch);
  try {
    await parts.broker().openAppends().append(partitionName(queue.topic, index), batch);
    return true;
  } catch (error) {
    if (isNeverTaken(error)) return false;
    throw error;
  }
}

function isNeverTaken(error: unknown): boolean {
  return errorCodeOf(error) === "tooLarge" || error instanceof RecordBatchError;
}

/** A batch with one message. The next leader makes the same producer of the id, so the topic recognizes its repetition. */
function batchOnce(
  { clock, crc32c }: DeadLetterParts,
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
 * Reads some letters from an offset on, and returns those of the source. `end`: where to go on.
 *
 * @param source `index`: `null` for all partitions.
 */
export async function findDeadLetters(
  reads: DeadLetterReads,
  { index, queue }: { queue: QueueInfo; index: number | null },
  { count = DEAD_LETTERS_MAX, offset, topic }: { topic: string; offset: number; count?: number },
): Promise<{ letters: FoundDeadLetter[]; end: number }> {
  const offsets = Array.from({ length: count }, (_, at) => offset + at);
  const { end, messages } = await reads.read(topic, offsets);
  const letters = messages.flatMap(
    ({ headers, key, offset: deadLetterOffset, timestampMs, value }) => {
      const textOf = (name: string) => {
        const value = headers.find((header) => header.name === HEADER + name)?.value;
        return value ? DECODER.decode(value.subarray(0, HEADER_BYTES_MAX)) : "";
      };
      const numberOf = (name: string) =>
        /^\d{1,15}$/.test(textOf(name)) ? Number(textOf(name)) : null;
      const offset = numberOf("offset"), partition = numberOf("partition");
      const isOwn = numberOf("queue.id") === queue.id && partition === (index ?? partition);
      if (!isOwn || offset === null || partition === null) return [];
      const copied = headers.filter(({ name }) => !name.startsWith(HEADER));
      const copy = key || value || copied.length > 0 ? { key, value, headers: copied } : null;
      const attempts = numberOf("delivery.count") ?? 0, reason = textOf("message");
      return [{ deadLetterOffset, partition, offset, attempts, reason, timestampMs, copy }];
    },
  );
  return { letters, end };
}
