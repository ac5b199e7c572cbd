/**
 * Appends messages that can have a key, headers and a timestamp: `APPEND` with `meta`. Each request becomes a record
 * batch, like those of Kafka clients, so all of its messages stay together.
 *
 * @module
 */

import {
  NO_TIMESTAMP,
  packedFields,
  packedKey,
  packedTimestamp,
  type ResponseWriter,
  unpackEntries,
} from "../../../client/wire/mod.ts";
import type { Crc32c } from "../../../storage/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import type { Broker, OrderedAppends } from "../../broker/mod.ts";
import { RefusedError } from "../../common/mod.ts";
import { BatchWriter, type Unpacking } from "../../messages/mod.ts";
import { parsePartitionName } from "../../metadata/mod.ts";
import { deliverAfterIn } from "../../queues/mod.ts";
import { errorText } from "./error_text.ts";

/** What the appends of a connection need. */
export interface MessageAppendsParts {
  clock: Clock;
  crc32c: Crc32c;
  /** Differs from connection to connection. */
  connection: number;
  unpacking: Unpacking;
}

/** The packed messages of a request (client/wire/packed_messages.ts). */
export interface PackedEntries {
  readonly packed: Uint8Array;
  readonly count: number;
}

/** The place of a request's first message, or why there is none. */
type Answer = { partition: string; firstOffset: number } | { error: unknown };

/** One per connection. It sends the requests at once, and collects their answers. */
export class MessageAppends {
  readonly #parts: MessageAppendsParts;
  /** Belongs to this broker: a node that starts or stops has another one. */
  #appends: { broker: Broker; ordered: OrderedAppends } | null = null;
  #answers: Promise<Answer>[] = [];
  /** Resolves when the last request has its partition, and is in the partition's queue. */
  #isQueued: Promise<unknown> = Promise.resolve();

  constructor(parts: MessageAppendsParts) {
    this.#parts = parts;
  }

  get isEmpty(): boolean {
    return this.#answers.length === 0;
  }

  /**
   * Appends the messages of one request. `topic` is the name of a topic or partition. The packed entries must not change
   * until {@link finish} has resolved.
   */
  add(broker: Broker, topic: string, messages: PackedEntries): void {
    const { connection, unpacking } = this.#parts;
    const ordered = this.#orderedAppendsOf(broker);
    // ⛔ A partition gets the requests in their order, also if one of them has to wait for its partition's name.
    const queued = this.#isQueued.then(async () => {
      // ⛔ This asks for the right. Nobody without it can make the node look at megabytes of headers.
      const partition = await broker.partitions.forKeys(topic, {
        keys: keysOf(messages),
        connection,
      });
      if (unpacking.isSpent && !unpacking.mayPass(messages.packed.length)) await unpacking.next();
      return { partition, appended: ordered.append(partition, this.#batchOf(messages)) };
    });
    this.#isQueued = queued.catch(() => {});
    this.#answers.push(
      queued.then(async ({ partition, appended }) => {
        return { partition, firstOffset: await appended };
      }).catch((error) => ({ error })),
    );
  }

  /** @throws {RefusedError} if an entry is not a message, or has an invalid `deliver-after`. */
  #batchOf({ count, packed }: PackedEntries): Uint8Array {
    const { clock, crc32c, unpacking } = this.#parts;
    const nowMs = clock.wallMs();
    const writer = new BatchWriter(packed.length);
    let fieldCount = 0;
    for (const [offset, entry] of unpackEntries(packed, count).entries()) {
      try {
        const timestampMs = packedTimestamp(entry);
        const fields = packedFields(entry);
        const time = deliverAfterIn(fields, nowMs);
        if (typeof time === "string") {
          throw new RefusedError(`APPEND: entry ${offset + 1} of ${count}: ${time}`);
        }
        fieldCount += fields.length;
        const place = { offset, timestampMs: timestampMs === NO_TIMESTAMP ? nowMs : timestampMs };
        writer.addFields(place, fields);
      } catch (error) {
        if (!(error instanceof RangeError)) throw error;
        const text = `APPEND: entry ${offset + 1} of ${count} is not a message: ${error.message}`;
        throw new RefusedError(text);
      }
    }
    unpacking.spend(packed.length, fieldCount);
    return writer.finish({ leaderEpoch: 0, crc32c });
  }

  #orderedAppendsOf(broker: Broker): OrderedAppends {
    if (this.#appends?.broker !== broker) {
      this.#appends = { broker, ordered: broker.openAppends() };
    }
    return this.#appends.ordered;
  }

  /** Waits for all answers, and writes one response per request. */
  async finish(responses: { readonly writer: ResponseWriter }): Promise<void> {
    const answers = await Promise.all(this.#answers);
    this.#answers = [];
    const { writer } = responses;
    for (const answer of answers) {
      if ("error" in answer) writer.error(errorText(answer.error));
      else {
        const { index } = parsePartitionName(answer.partition);
        writer.okText(`${answer.firstOffset} ${index}`);
      }
    }
  }
}

/** The keys of packed messages. An entry that is none has none: it is refused later. */
function* keysOf({ count, packed }: PackedEntries): Generator<Uint8Array | null> {
  for (const entry of unpackEntries(packed, count)) yield packedKey(entry);
}
