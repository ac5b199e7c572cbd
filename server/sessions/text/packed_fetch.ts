/**
 * Turns what the broker finds into what text clients get: single messages, packed, from the wanted one on.
 *
 * @module
 */

import type { Broker } from "../../broker/mod.ts";
import { MessageReader, packMessages, packValues, type Unpacking } from "../../messages/mod.ts";
import type { FetchSpec, FoundEntries } from "../../partitions/mod.ts";
import { END_LOOK_MS_MIN } from "../../replication/mod.ts";

/** ⛔ Behind gigabytes of aborted messages a client would give up before the answer, and begin at the same offset again. */
const EMPTY_READS_MAX = 64;

/** How a client wants its messages. */
export interface Packing {
  /** With everything that belongs to them, and not only their values. */
  readonly hasMeta: boolean;
  /** `null`: what is found is for this client alone. */
  readonly shared: SharedPacks | null;
  readonly unpacking: Unpacking;
}

/** Packed messages. `firstOffset` is after the wanted offset if messages in between can't be read. */
export type PackedEntries = FoundEntries & { firstOffset: number };

/** What was packed for clients that get the same bytes, by what was found. One per node. */
export type SharedPacks = WeakMap<Uint8Array, Map<string, Promise<PackedEntries>>>;

/**
 * The usual answer to a consumer that has read everything, in few steps: the question to the other nodes costs enough.
 * `null`: there may be more, or the answer takes long. Then {@link fetchPacked} finds out.
 */
export async function findEnd(
  broker: Broker,
  partition: string,
  { offset, topicId = null }: FetchSpec,
): Promise<PackedEntries | null> {
  if (broker.nothingFrom(partition, offset) === null) return null;
  if (!await broker.askForEnds().answer((ageMs) => ageMs < END_LOOK_MS_MIN)) return null;
  const nothing = broker.nothingFrom(partition, offset);
  return topicId === null || topicId === nothing?.topicId ? nothing as PackedEntries | null : null;
}

/**
 * Fetches messages: none at the partition's end, or after {@link EMPTY_READS_MAX} reads without any. Then `firstOffset` says
 * where to go on. Rejects like `Broker.fetch`.
 */
export async function fetchPacked(
  broker: Broker,
  topic: string,
  { packing, ...spec }: FetchSpec & { packing: Packing },
): Promise<PackedEntries> {
  for (let { offset } = spec, reads = 1;; reads++) {
    const wanted = { ...spec, offset };
    // Many aborted messages may follow. The client's count is for those that it gets.
    const read = () =>
      broker.fetch(
        topic,
        reads === 1 ? wanted : { ...wanted, count: Number.MAX_SAFE_INTEGER },
      );
    const found = await (packing.shared === null ? packing.unpacking.readInTurn(read) : read());
    const packed = await packFound(found, wanted, packing);
    if (packed.count > 0 || found.count === 0 || reads === EMPTY_READS_MAX) return packed;
    packed.release?.();
    offset = packed.firstOffset;
  }
}

/** Packs the messages of a fetch. ⛔ Hundreds of clients may wait for the same long message: they get the same bytes. */
async function packFound(
  found: FoundEntries,
  spec: FetchSpec,
  packing: Packing,
): Promise<PackedEntries> {
  const { hasMeta, shared } = packing;
  // ⛔ Whoever finds nothing, in whatever partition, has the same empty bytes.
  if (shared === null || found.count === 0) return await pack(found, spec, packing);
  const packs = shared.get(found.bytes) ?? new Map();
  shared.set(found.bytes, packs);
  const key = [hasMeta, spec.offset, spec.count, spec.maxBytes].join();
  if (!packs.has(key)) packs.set(key, pack(found, spec, packing));
  return { ...await packs.get(key), release: found.release };
}

/**
 * Packs at least one message, and no more than the node can unpack at once. The result may be a view of `found`, whose
 * bytes may have changed.
 */
async function pack(
  found: FoundEntries,
  { offset: wanted, ...limits }: FetchSpec,
  { hasMeta, shared, unpacking }: Packing,
): Promise<PackedEntries> {
  const { bytes, firstOffset = wanted } = found;
  const isShared = shared !== null;
  const records = { bytes, firstOffset };
  for (let offset = wanted;;) {
    const options = { offset, unpacking };
    const { mustWait, ...packed } = hasMeta
      ? packMessages(new MessageReader(records, options), limits)
      : packValues(records, { ...limits, ...options, isShared });
    if (!mustWait) {
      // ⛔ What was read isn't needed any more, and the client may never take the response.
      const isCopied = !isShared && packed.bytes.buffer !== bytes.buffer;
      if (isCopied) found.release?.();
      return {
        ...{ ...found, ...packed, ...(isCopied && { release: undefined }) },
        roomBefore: isShared ? 0 : roomBefore(packed.bytes, found),
      };
    }
    offset = packed.firstOffset;
    await unpacking.next();
  }
}

/** What the packed messages leave free before them, if they are a part of what was found. */
function roomBefore(packed: Uint8Array, { bytes, roomBefore = 0 }: FoundEntries): number {
  return packed.buffer === bytes.buffer ? roomBefore + packed.byteOffset - bytes.byteOffset : 0;
}
