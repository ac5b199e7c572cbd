/**
 * Dead letters: written to their topic, and read again to send them back. They have the headers of KIP-1191, and all go
 * to the topic's first partition.
 *
 * @module
 */

import { createHash } from "node:crypto";
import type { Crc32c } from "../../storage/mod.ts";
import type { Clock } from "../../world/mod.ts";
import { errorCodeOf, type Operation, RefusedError } from "../common/mod.ts";
import { BatchWriter, type Message, RecordBatchError } from "../messages/mod.ts";
import {
  defaultLetterTopicOf,
  firstOffsetOf,
  isBackedUp,
  type Metadata,
  NOT_BACKED_UP,
  partitionName,
  type QueueInfo,
  retentionOf,
  TAKES_DEAD_LETTERS,
  type TopicInfo,
  type TopicSettings,
} from "../metadata/mod.ts";
import type { Routes } from "../partitions/mod.ts";
import { readMessages } from "./queue_reads.ts";
import { QUEUE_SETTINGS, type QueueSettings } from "./queue_settings.ts";
import type { Run } from "./queue_state.ts";
import { DELIVER_AFTER, ONLY_FOR, SERVER_EPOCH } from "./steering_headers.ts";

const HEADER = "__dlq.errors.";
/** Letters that are written, or read, at a time. */
const LETTERS_MAX = 256;
/** Minimum retention that a dead-letter topic inherits, milliseconds. Somebody needs time to notice the failure. */
const RETENTION_MS_MIN = 14 * 86_400_000;
/** The header `omitted` of a letter that may not have its message. */
const OMITTED = "the source topic has remote.storage.enable=false, and this topic is backed up";
const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();

/** What dead letters need. */
export interface DeadLetterParts {
  readonly routes: Routes;
  readonly clock: Clock;
  readonly crc32c: Crc32c;
  readonly metadata: Pick<Metadata, "state">;
  readonly rightsOf: (user: string) => { may(what: Operation, on: "topic", name: string): boolean };
  /** Checks no rights. */
  readonly broker: () => {
    describeTopic(topic: string): Promise<{ settings: TopicSettings } | null>;
    createTopic(
      topic: string,
      spec: { partitions: number; settings: TopicSettings },
      options: { owner: string },
    ): Promise<{ settings: TopicSettings }>;
    offsets(partition: string): Promise<{ first: number; next: number; stable: number }>;
    openAppends(): { append(partition: string, batch: Uint8Array): Promise<number> };
  };
}

/** A queue in one partition. */
export interface LetterSource {
  readonly queue: QueueInfo;
  readonly index: number;
}

/** A letter, and the offset of its message. */
export interface PlacedLetter {
  readonly offset: number;
  readonly letterOffset: number;
}

/** A letter that was read. `copy`: key, value and headers of its message, if it has any of these. */
export interface FoundLetter extends PlacedLetter {
  readonly copy: Pick<Message, "headers" | "key" | "value"> | null;
}

/** Writes the letters for the first messages of a dying run. Resolves when they are committed. */
export async function sendLetters(
  parts: DeadLetterParts,
  source: LetterSource & { settings: QueueSettings },
  run: Run,
): Promise<{ topic: string; letters: PlacedLetter[] }> {
  const { index, queue, settings } = source;
  const topic = settings.valueOf(QUEUE_SETTINGS.deadLetterTopic);
  mustBeAllowed(parts, topic, queue);
  const partition = partitionName(queue.topic, index);
  const info = await parts.routes.mustFindPartition(partition);
  const target = await mustTakeLetters(parts, topic, { queue, source: info.topic });
  const firstOffset = firstOffsetOf(info);
  const wanted = { offset: run.first, count: Math.min(run.end - run.first, LETTERS_MAX) };
  const wantsCopy = settings.valueOf(QUEUE_SETTINGS.copiesMessage) === "true";
  // ⛔ Otherwise any worker could put a message into the bucket by rejecting it.
  const isOmitted = wantsCopy && !isBackedUp(info.topic) && isBackedUp(target);
  const isCopied = wantsCopy && !isOmitted;
  // A message that was deleted meanwhile gets a letter with the headers alone.
  const { end, messages } = isCopied && run.first >= firstOffset
    ? await readMessages(parts.routes, partition, wanted)
    : { messages: [], end: isCopied ? firstOffset : Infinity };
  const appends = parts.broker().openAppends();
  const send = async (offset: number): Promise<PlacedLetter> => {
    const message = messages.find((each) => each.offset === offset) ?? null;
    const append = (copied: Message | null) =>
      appends.append(topic, letterOf(parts, { ...source, run, offset, isOmitted }, copied));
    try {
      return { offset, letterOffset: await append(message) };
    } catch (error) {
      // The topic would never take it. The letter still says where the message is.
      if (!isNeverTaken(error)) throw error;
      return { offset, letterOffset: await append(null) };
    }
  };
  const length = Math.min(wanted.count, end - run.first);
  const letters = await Promise.all(Array.from({ length }, (_, at) => send(run.first + at)));
  return { topic, letters };
}

/** ⛔ Settings hold for queues on topics that come later, too. Whoever has named his own topic must not get their messages. */
function mustBeAllowed(parts: DeadLetterParts, topic: string, queue: QueueInfo): void {
  const given = parts.metadata.state.queues.settings.get(queue.name);
  if (given?.settings[QUEUE_SETTINGS.deadLetterTopic.kafka] !== topic) return;
  const user = given.letterTopicBy, rights = parts.rightsOf(user);
  if (!rights.may("write", "topic", topic) || rights.may("read", "topic", queue.topic)) return;
  throw new RefusedError(
    `${user} has chosen topic ${topic} for them, and may not read ${queue.topic}: ` +
      `set another dead_letter_topic, or grant that right`,
  );
}

/** Creates the topic if it isn't there. It is part of the share of whoever has created the queue. */
async function mustTakeLetters(
  { broker }: DeadLetterParts,
  topic: string,
  { queue, source }: { queue: QueueInfo; source: TopicInfo },
): Promise<{ settings: TopicSettings }> {
  // A topic with another name may get the letters of other sources, which must be kept for longer.
  const retentionMs = topic === defaultLetterTopicOf(queue) ? retentionOf(source).ms : null;
  const settings = {
    [TAKES_DEAD_LETTERS]: "true",
    ...!isBackedUp(source) && NOT_BACKED_UP,
    ...retentionMs !== null && { retention_ms: `${Math.max(retentionMs, RETENTION_MS_MIN)}` },
  };
  const found = await broker().describeTopic(topic) ??
    await broker().createTopic(topic, { partitions: 1, settings }, { owner: queue.owner });
  if (found.settings[TAKES_DEAD_LETTERS] === "true") return found;
  throw new RefusedError(`topic ${topic} takes no dead letters: set its dead_letters to true`);
}

function letterOf(
  parts: DeadLetterParts,
  { index, isOmitted, offset, queue, run }: LetterSource & {
    run: Run;
    offset: number;
    isOmitted: boolean;
  },
  copied: Message | null,
): Uint8Array {
  const own = Object.entries({
    ...{ topic: queue.topic, partition: index, offset, group: queue.name },
    ...{ "delivery.count": run.attempts, message: run.cause, "queue.id": queue.id },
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
  { index, queue }: LetterSource,
  { copy, letterOffset, offset }: FoundLetter,
): Promise<boolean> {
  const headers = [
    { name: ONLY_FOR, value: ENCODER.encode(queue.name) },
    ...copy!.headers.filter(({ name }) => name !== ONLY_FOR && name !== DELIVER_AFTER),
  ];
  const id = `again ${queue.id} ${index} ${offset} ${letterOffset}`;
  const batch = batchOnce(parts, id, { ...copy!, headers });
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
  message: NonNullable<FoundLetter["copy"]>,
): Uint8Array {
  const writer = new BatchWriter();
  writer.add({ ...message, offset: 0, timestampMs: Math.round(clock.wallMs()) });
  const producerId = createHash("sha256").update(id).digest().readBigUInt64BE() >> 1n;
  const producer = { producerId, producerEpoch: SERVER_EPOCH, baseSequence: 0 };
  return writer.finish({ leaderEpoch: 0, crc32c, producer });
}

/** Reads some letters from an offset on, and returns those of the source. `end`: where to go on. */
export async function findLetters(
  { routes }: DeadLetterParts,
  { index, queue }: LetterSource,
  { offset, topic }: { topic: string; offset: number },
): Promise<{ letters: FoundLetter[]; end: number }> {
  const { end, messages } = await readMessages(routes, topic, { offset, count: LETTERS_MAX });
  const letters = messages.flatMap(({ headers, key, offset: letterOffset, value }) => {
    const numberOf = (name: string) => {
      const value = headers.find((header) => header.name === HEADER + name)?.value;
      const text = value ? DECODER.decode(value) : "";
      return /^\d{1,15}$/.test(text) ? Number(text) : null;
    };
    const offset = numberOf("offset");
    const isOwn = numberOf("queue.id") === queue.id && numberOf("partition") === index;
    const copied = headers.filter(({ name }) => !name.startsWith(HEADER));
    const copy = key || value || copied.length > 0 ? { key, value, headers: copied } : null;
    return isOwn && offset !== null ? [{ offset, letterOffset, copy }] : [];
  });
  return { letters, end };
}
