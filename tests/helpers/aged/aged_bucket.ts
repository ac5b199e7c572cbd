/**
 * The bucket of an aged cluster (`aged_metadata.ts`). Its initial objects are generated on demand
 * when they are listed or read. New objects and deletions are stored in memory.
 *
 * @module
 */

import {
  clusterObjectName,
  manifestObjectName,
  segmentIdOf,
  segmentObjectName,
} from "../../../server/features/backup/mod.ts";
import type { SegmentInfo } from "../../../server/metadata/mod.ts";
import {
  concatBytes,
  type ObjectBody,
  type ObjectBytes,
  type ObjectHead,
  type ObjectInfo,
  type ObjectPage,
  type ObjectRange,
  type ObjectStore,
  ObjectStoreError,
  PAGE_OBJECTS_MAX,
  resolveRange,
  sha256Of,
} from "../../../world/mod.ts";
import type { RepeatedSegment } from "./repeated_segment.ts";

/** The content and modification time of an object. */
interface Stored {
  readonly lengthBytes: number;
  readonly modifiedMs: number;
  slice(start: number, end: number): Uint8Array;
}

/**
 * The initial objects of one partition in `segments/` or `manifests/`. All partitions share the
 * sorted `files`.
 */
interface Directory {
  readonly prefix: string;
  readonly files: readonly { name: string; stored: Stored }[];
}

/** The initial content of the bucket. Every partition has these segments and manifests. */
export interface AgedContent {
  readonly clusterId: string;
  readonly partitions: readonly string[];
  readonly segments: readonly SegmentInfo[];
  /** Ordered by sequence number, starting at 1. */
  readonly manifests: readonly Uint8Array[];
  readonly content: RepeatedSegment;
}

/** An object store with generated content. `serveAsS3()` exposes it to real nodes. */
export class AgedBucket implements ObjectStore {
  readonly url = "s3://backups";
  /** The bucket's wall clock. A simulation replaces it. */
  wallMs: () => number = Date.now;
  /** Names of the initial objects that were deleted. */
  readonly deleted: Set<string> = new Set();
  /** Sorted by prefix. */
  readonly #directories: Directory[];
  readonly #written: Map<string, Stored> = new Map();
  /** Sorted names of the new objects. `null` if they must be sorted again. */
  #names: string[] | null = null;

  constructor({ clusterId, content, manifests, partitions, segments }: AgedContent) {
    const split = (name: string) => /^(.*\/)(.*)$/.exec(name)!.slice(1) as [string, string];
    const segmentName = (name: string, segment: SegmentInfo) =>
      split(segmentObjectName(clusterId, segmentIdOf({ name, topicEpoch: 1 }, segment)));
    const manifestName = (partition: string, sequence: number, sha256 = "") =>
      split(manifestObjectName(clusterId, { partition, topicEpoch: 1, sequence, sha256 }));
    const { lengthBytes } = content;
    const slice = content.slice.bind(content);
    const segmentFiles = segments.map((segment) => ({
      name: segmentName("any", segment)[1],
      stored: { lengthBytes, slice, modifiedMs: segment.sealedMs },
    }));
    const lastMs = segments.at(-1)!.sealedMs;
    const manifestFiles = manifests.map((bytes, at) => ({
      name: manifestName("any", at + 1, sha256Of(bytes))[1],
      stored: storedOf(bytes, lastMs),
    }));
    this.#directories = partitions.flatMap((partition) => [
      { prefix: segmentName(partition, segments[0]!)[0], files: segmentFiles },
      { prefix: manifestName(partition, 1)[0], files: manifestFiles },
    ]).sort((a, b) => a.prefix < b.prefix ? -1 : 1);
    this.#written.set(clusterObjectName(clusterId), storedOf(new Uint8Array(0), lastMs));
  }

  async put(name: string, body: ObjectBody, { isCreateOnly = false } = {}): Promise<void> {
    const parts = body instanceof Uint8Array ? [body] : [];
    if (!(body instanceof Uint8Array)) {
      for await (const part of body) parts.push(part.slice());
    }
    if (isCreateOnly && this.#find(name)) throw new ObjectStoreError("exists", `${name} exists`);
    this.#write(name, storedOf(concatBytes(parts).slice(), this.wallMs()));
  }

  get(name: string, range: ObjectRange): Promise<ObjectBytes> {
    return Promise.try(() => {
      const { lengthBytes, slice } = this.#mustFind(name);
      const { end, start } = resolveRange(range, { name, lengthBytes });
      return { bytes: slice(start, end), lengthBytes };
    });
  }

  head(name: string): Promise<ObjectHead | null> {
    const stored = this.#find(name);
    return Promise.resolve(stored ? { ...infoOf(name, stored), crc32c: null } : null);
  }

  list(prefix: string, { after = "" }: { after?: string } = {}): Promise<ObjectPage> {
    const isListed = (name: string) => name > after && name >= prefix;
    const objects: ObjectInfo[] = [];
    const names = this.#names ??= [...this.#written.keys()].sort();
    const from = firstWhere(names, isListed);
    for (const name of names.slice(from, from + PAGE_OBJECTS_MAX + 1)) {
      if (name.startsWith(prefix)) objects.push(infoOf(name, this.#written.get(name)!));
    }
    const isMixed = objects.length > 0;
    const countMax = objects.length + PAGE_OBJECTS_MAX + 1;
    for (const object of this.#oldFrom(isListed)) {
      if (!object.name.startsWith(prefix) || objects.push(object) === countMax) break;
    }
    if (isMixed) objects.sort((a, b) => a.name < b.name ? -1 : 1);
    const hasMore = objects.length > PAGE_OBJECTS_MAX;
    return Promise.resolve({ objects: objects.slice(0, PAGE_OBJECTS_MAX), hasMore });
  }

  prefixes(prefix: string): Promise<string[]> {
    const paths = [...this.#written.keys(), ...this.#directories.map(({ prefix }) => prefix)];
    const names = paths.filter((path) => path.startsWith(prefix))
      .flatMap((path) => path.slice(prefix.length).split("/").slice(0, -1).slice(0, 1));
    return Promise.resolve([...new Set(names)].sort());
  }

  delete(name: string): Promise<void> {
    return this.deleteMany([name]);
  }

  deleteMany(names: readonly string[]): Promise<void> {
    for (const name of names) {
      if (this.#written.delete(name)) this.#names = null;
      if (this.#find(name)) this.deleted.add(name);
    }
    return Promise.resolve();
  }

  copy(from: string, to: string): Promise<void> {
    return Promise.try(() =>
      this.#write(to, { ...this.#mustFind(from), modifiedMs: this.wallMs() })
    );
  }

  nowMs(): Promise<number> {
    return Promise.resolve(this.wallMs());
  }

  #write(name: string, stored: Stored): void {
    this.#written.set(name, stored);
    this.#names = null;
  }

  /** Yields the initial objects, starting at the first name for which `isReached` is true. */
  *#oldFrom(isReached: (name: string) => boolean): Generator<ObjectInfo & { stored: Stored }> {
    const directories = this.#directories;
    const first = firstWhere(directories, ({ prefix }) => isReached(`${prefix}~`));
    for (let at = first; at < directories.length; at++) {
      const { files, prefix } = directories[at]!;
      for (
        let i = firstWhere(files, ({ name }) => isReached(prefix + name));
        i < files.length;
        i++
      ) {
        const name = prefix + files[i]!.name;
        const { stored } = files[i]!;
        if (this.deleted.has(name) || this.#written.has(name)) continue;
        const { lengthBytes, modifiedMs } = stored;
        yield { name, lengthBytes, modifiedMs, isArchived: false, stored };
      }
    }
  }

  #find(name: string): Stored | undefined {
    const old = this.#oldFrom((other) => other >= name).next().value;
    return this.#written.get(name) ?? (old?.name === name ? old.stored : undefined);
  }

  #mustFind(name: string): Stored {
    const stored = this.#find(name);
    if (stored === undefined) throw new ObjectStoreError("missing", `there is no object ${name}`);
    return stored;
  }
}

function storedOf(bytes: Uint8Array, modifiedMs: number): Stored {
  return { lengthBytes: bytes.length, modifiedMs, slice: (start, end) => bytes.slice(start, end) };
}

function infoOf(name: string, { lengthBytes, modifiedMs }: Stored): ObjectInfo {
  return { name, lengthBytes, modifiedMs, isArchived: false };
}

/**
 * Binary search: returns the index of the first item that satisfies `test`. All later items must
 * satisfy it, too.
 */
function firstWhere<T>(items: readonly T[], test: (item: T) => boolean): number {
  let low = 0;
  for (let high = items.length; low < high;) {
    const middle = (low + high) >> 1;
    if (test(items[middle]!)) high = middle;
    else low = middle + 1;
  }
  return low;
}
