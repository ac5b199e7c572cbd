/**
 * Validates the nodes' appends against `spec/Transactions.tla`. It decodes the appended records, so
 * the product emits no extra events for it. The checker for `spec/Walrus.tla` provides the
 * committed and sealed lengths.
 *
 * @module
 */

import type { PartitionWithEpoch } from "../../../server/common/mod.ts";
import {
  decodeOffsetRecord,
  INTERNAL_OFFSETS_TOPIC,
  type OffsetRecord,
} from "../../../server/features/groups/offsets/mod.ts";
import { decodeBatchHeader, isAbortMarker, messagesOf } from "../../../server/records/mod.ts";
import { decodeStep, type SegmentEvent } from "../../../server/replication/segment/mod.ts";
import {
  decodeTransactionChange,
  offsetKey,
  TransactionalId,
} from "../../../server/features/transactions/transactional_id.ts";
import { RecordReader } from "../../../storage/mod.ts";
import type { Model, SegmentModel } from "../replication/model.ts";
import { RejectedEventError } from "../replication/violation.ts";
import { type IdEntry, type Placed, type Step, TransactionRules } from "./rules.ts";

/** An append by a leader. */
export type AppendEvent = SegmentEvent & { kind: "append" };

/** Checks the appends of one simulation. */
export class TransactionChecker {
  readonly #model: Model;
  readonly #rules: TransactionRules;
  /** The steps of each segment. A single replica may overwrite a position. */
  readonly #places: Map<SegmentModel, { position: number; isCut: boolean }[]> = new Map();
  #appending: SegmentModel | null = null;
  #count = 0;

  /** `model` must have accepted each event before this checker receives it. */
  constructor(model: Model) {
    this.#model = model;
    this.#rules = new TransactionRules((partition) => {
      const now = model.partitions.get(partition.split(" ")[0]!)?.open;
      return now === undefined || nameOf(now) !== partition || now.goneAt !== Infinity;
    });
  }

  /** Number of accepted transaction steps. */
  get count(): number {
    return this.#count;
  }

  /** Returns the reason why the specification rejects the append, or `null`. */
  accept(event: AppendEvent): string | null {
    const segment = this.#model.segment(event)!;
    this.#appending = segment;
    const places = this.#places.get(segment) ?? [];
    while (places.length > 0 && places.at(-1)!.position >= event.position) {
      places.pop()!.isCut = true;
    }
    const steps: Placed[] = [];
    const reader = new RecordReader(event.batch.bytes);
    for (let { position } = event; reader.next(); position += reader.positions) {
      for (
        const step of event.partition === INTERNAL_OFFSETS_TOPIC
          ? entriesIn(reader)
          : stepsIn(reader)
      ) {
        const place = { position, isCut: false };
        const isCommitted = () =>
          !place.isCut && place.position < (segment.seal?.length ?? segment.committed);
        const isInLog = () =>
          segment === this.#appending
            ? !place.isCut
            : segment.number < this.#appending!.number && isCommitted();
        this.#places.set(segment, places);
        places.push(place);
        steps.push({ ...step, isCommitted, isInLog });
      }
    }
    // The specification guarantees nothing after data loss, and an operator may abort hanging
    // transactions.
    if (steps.length === 0 || this.#model.partitions.values().some(({ hasLost }) => hasLost)) {
      return null;
    }
    try {
      this.#rules.append(nameOf(segment), steps);
      this.#count += steps.length;
      return null;
    } catch (error) {
      if (!(error instanceof RejectedEventError)) throw error;
      return `the append to ${segment.name} at ${event.position} violates Transactions.tla: ${error.message}`;
    }
  }
}

/** Identifies a partition, and distinguishes it from a later partition with the same name. */
function nameOf({ partition: { name, segments } }: SegmentModel): string {
  return `${name} ${segments[0]!.number}`;
}

function bornName({ topicEpoch, partition }: PartitionWithEpoch): string {
  return `${partition} ${topicEpoch}`;
}

/** Decodes the steps in a partition's record. */
function stepsIn(reader: RecordReader): Step[] {
  if (reader.isControl) {
    const step = decodeStep(reader.payload());
    if (step === null) return [];
    const { isBegin, producerEpoch: epoch, producerId, transaction } = step;
    return [{ kind: isBegin ? "begins" : "ended", producerId, epoch, transaction }];
  }
  if (!(reader.isBatch || reader.isBlank) || reader.start === reader.end) return [];
  const { bytes, start } = reader;
  const { isControl, isTransactional, producerEpoch, producerId } = decodeBatchHeader(bytes, start);
  if (isControl) return [{ kind: "marker", producerId, isCommit: !isAbortMarker(bytes, start) }];
  return isTransactional ? [{ kind: "batch", producerId, epoch: producerEpoch }] : [];
}

/** Decodes the steps in a coordinator record. */
function entriesIn({ bytes, end, isControl, recordStart }: RecordReader): Step[] {
  if (isControl) return [];
  const messages = messagesOf({ bytes: bytes.subarray(recordStart, end), firstOffset: 0 });
  return [...messages].flatMap((message) => stepOfEntry(decodeOffsetRecord(message)) ?? []);
}

/** Returns `null` for the tombstone of a change record, which carries no state. */
function stepOfEntry(entry: OffsetRecord): Step | null {
  if (entry.kind === "offset") {
    const key = offsetKey({ groupId: entry.groupId, partition: entry.partition.name });
    return { kind: "position", key };
  }
  const { name } = entry;
  if (entry.kind === "change") {
    if (entry.change === null) return null;
    const { offsets, partitions } = decodeTransactionChange(entry.change);
    return {
      kind: "added",
      name,
      partitions: partitions.map(bornName),
      pending: offsets.map(offsetKey),
    };
  }
  const id = entry.state === null
    ? TransactionalId.unknown(name)
    : TransactionalId.decode(name, { state: entry.state, changes: [] });
  const { marker, offsets, partitions, producer, state, transaction } = id.saved;
  return {
    kind: "id",
    name,
    transaction,
    ...marker ?? producer,
    state: id.isIdle ? "idle" : state as IdEntry["state"],
    isCommit: state === "empty" || state === "open" ? null : state.startsWith("commit"),
    partitions: [...partitions.values()].map(bornName),
    pending: [...offsets.keys()],
  };
}
