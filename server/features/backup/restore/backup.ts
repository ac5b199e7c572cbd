/**
 * Finds a cluster's backup in a bucket, and chooses a moment of it. It only reads (rule 8).
 *
 * @module
 */

import { type Crc32c, OutOfRangeError } from "../../../../storage/mod.ts";
import {
  AssertionError,
  type Clock,
  isObjectStoreError,
  MalformedError,
  type ObjectStore,
  ObjectStoreError,
  sleep,
} from "../../../../world/mod.ts";
import type { ObjectSource } from "../data_object.ts";
import { type ListedRestorePoint, listRestorePoints, readRestorePoint } from "../restore_point.ts";
import { closedObjectName } from "../names.ts";
import { RecordBatchError } from "../../../records/mod.ts";

/** A request that gets no answer is repeated after these pauses, milliseconds. */
const PAUSES_MS: readonly number[] = [100, 200, 500, 1000, 2000, 4000, 8000, 15_000, 30_000];

/** What impossible content causes in decoders, and in the code that uses their results. */
const CONTENT_ERRORS = [
  MalformedError,
  RecordBatchError,
  OutOfRangeError,
  AssertionError,
  RangeError,
  SyntaxError,
  TypeError,
] as const;

/** A restore can't be done as asked. The message says what to do. */
export class RestoreError extends Error {
  override readonly name = "RestoreError";
}

/** A restore point, or its metadata, is missing or has impossible content. */
export class CorruptRestorePointError extends RestoreError {
  /** The restore point's time, in milliseconds since 1970. */
  readonly timeMs: number;

  constructor(timeMs: number, cause: Error) {
    const isExplained = cause instanceof MalformedError || cause instanceof ObjectStoreError;
    const detail = cause.message.replace(/^Invariant broken: /, "expected: ").replace(/\.$/, "");
    const reason = isExplained ? detail : `Its content is inconsistent (${detail})`;
    super(`the restore point of ${isoText(timeMs)} can't be used. ${reason}.`, { cause });
    this.timeMs = timeMs;
  }
}

/**
 * Runs work on the content of a restore point. That content is input, and it passes through most decoders of the server. So what
 * would be a bug in a node is a damaged restore point here.
 *
 * @throws {CorruptRestorePointError} or any error of `work` that isn't about content, such as that of a disk.
 */
export async function withUntrusted<T>(timeMs: number, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    const isContent = CONTENT_ERRORS.some((type) => error instanceof type);
    const isLost = isObjectStoreError(error, "missing") || isObjectStoreError(error, "invalid");
    throw isContent || isLost ? new CorruptRestorePointError(timeMs, error as Error) : error;
  }
}

/** All that a restore does with a bucket. */
export type ReadOnlyStore = Pick<ObjectStore, "folders" | "get" | "list" | "url">;

/** What a backup is read with. */
export interface BackupParts {
  readonly store: ReadOnlyStore;
  readonly clock: Clock;
  readonly crc32c: Crc32c;
  /** See `ObjectSource`. */
  readonly sha256?: ObjectSource["sha256"];
  /** Called when a request has failed, and will be repeated. */
  readonly onRetry?: (error: Error) => void;
}

/** The backup of one cluster. */
export class Backup {
  /** It repeats requests. */
  readonly store: ReadOnlyStore;
  readonly crc32c: Crc32c;
  readonly sha256: ObjectSource["sha256"];
  /** The folder: the cluster's id, and a suffix if its backup has moved. */
  readonly clusterId: string;
  /** The oldest first. There is at least one. */
  readonly moments: readonly ListedRestorePoint[];
  readonly #isClosed: boolean;
  /** The other folders of the same cluster: its backup has moved. */
  readonly #siblings: readonly FoundCluster[];

  private constructor(
    parts: BackupParts,
    { clusterId, isClosed, moments }: FoundCluster,
    siblings: readonly FoundCluster[],
  ) {
    this.#siblings = siblings;
    this.#isClosed = isClosed;
    this.store = parts.store;
    this.crc32c = parts.crc32c;
    this.sha256 = parts.sha256;
    this.clusterId = clusterId;
    this.moments = moments;
  }

  /**
   * ⛔ It never chooses among several clusters. The newest backup may be that of a node which has started with an empty disk.
   * Of one cluster's folders it takes the one that isn't closed, unless `clusterId` is the whole name of another one.
   *
   * @param options.clusterId The id, or its beginning.
   * @param options.runningId The cluster that a topic is restored into. Of several, that one is meant.
   * @throws {RestoreError | ObjectStoreError}
   */
  static async open(
    parts: BackupParts,
    { clusterId: wanted = "", runningId }: Partial<
      Record<"clusterId" | "runningId", string | undefined>
    > = {},
  ): Promise<Backup> {
    // The first request isn't repeated: a wrong address is more likely than a short outage.
    const folders = await parts.store.folders("");
    const store = repeating(parts), related: FoundCluster[] = [];
    const wantedId = idOf({ clusterId: wanted });
    for (const clusterId of folders.filter((name) => name.startsWith(wantedId))) {
      const moments = await listRestorePoints(store, clusterId);
      if (moments.length === 0) continue;
      const isClosed = (await store.list(closedObjectName(clusterId))).objects.length > 0;
      related.push({ clusterId, moments, isClosed });
    }
    const matching = related.filter(({ clusterId }) => clusterId.startsWith(wanted));
    const found = matching.filter((one) =>
      one.clusterId === wanted || !one.isClosed ||
      !matching.some((other) => !other.isClosed && idOf(other) === idOf(one))
    );
    const running = found.filter((one) => idOf(one) === runningId);
    const own = found.find(({ clusterId }) => clusterId === wanted) ??
      [found, running].find(({ length }) => length === 1)?.[0];
    if (own !== undefined) {
      const siblings = related.filter((one) => one !== own && idOf(one) === idOf(own));
      return new Backup({ ...parts, store }, own, siblings);
    }
    if (found.length > 1) {
      const all = await Promise.all(found.map((one) => choiceText({ ...parts, store }, one)));
      throw new RestoreError(
        `${store.url} has the backups of ${found.length} clusters. Choose one: ${all.join(", ")}`,
      );
    }
    const has = folders.length === 0 ? "It is empty" : `It has ${folders.slice(0, 5).join(", ")}`;
    throw new RestoreError(
      `${store.url} has no finished backup${wanted && ` of a cluster ${wanted}`}. ${has}. ` +
        "Give the same address as the nodes had in --bucket",
    );
  }

  /**
   * The newest moment, or the newest one at `atMs` by the bucket's clock.
   *
   * @throws {RestoreError} There is none. Or `atMs` is missing, and the newest one lacks partitions or the folder is closed.
   */
  restorePointAt(atMs: number | undefined): ListedRestorePoint {
    const { moments } = this;
    const found = moments.findLast(({ timeMs }) => timeMs <= (atMs ?? Infinity));
    const other = Number.isFinite(atMs) ? this.#newestInOtherFolder(atMs!) : undefined;
    if (found === undefined) {
      const oldest = isoText(moments[0]!.timeMs);
      throw new RestoreError(
        `the backup has nothing of ${isoText(atMs!)}: its oldest moment is --at ${oldest}` +
          (other === undefined
            ? ""
            : `. An earlier folder has that time: --cluster ${other.folder}`),
      );
    }
    // ⛔ Rule 12. The folder has one history, but it may be that of a test system, or one that was undone.
    if (this.#isClosed && atMs === undefined) {
      throw new RestoreError(
        `the folder ${this.clusterId} is closed: its cluster was copied, or its backup has moved to a new folder. ` +
          "The newest restore points here may be those of a copy. Choose a time before the copy was started " +
          `with --at, or the newest one with --at ${isoText(found.timeMs)}`,
      );
    }
    // The first folder may not be closed yet. Any other open one is current, and a later restore point is a copy's.
    const hasEnded = this.#isClosed || this.clusterId === idOf(this);
    if (hasEnded && other !== undefined && other.timeMs > found.timeMs) {
      throw new RestoreError(
        `the backup had moved to a new folder by then. Choose that one, --cluster ${other.folder}, ` +
          `or the last restore point of this one, --at ${isoText(found.timeMs)}`,
      );
    }
    if (found.isWhole || atMs !== undefined) return found;
    const whole = moments.findLast(({ isWhole }) => isWhole);
    throw new RestoreError(
      "some partitions did not answer for the newest moment: they are older than the rest, so " +
        `transactions may be back in part. Choose the newest, --at ${isoText(found.timeMs)}` +
        (whole === undefined ? "" : `, or the last whole one, --at ${isoText(whole.timeMs)}`),
    );
  }

  /** The newest restore point at `atMs` in the cluster's other folders. */
  #newestInOtherFolder(atMs: number): { folder: string; timeMs: number } | undefined {
    return this.#siblings.flatMap(({ clusterId: folder, moments }) => {
      const found = moments.findLast(({ timeMs }) => timeMs <= atMs);
      return found === undefined ? [] : [{ folder, timeMs: found.timeMs }];
    }).sort((a, b) => b.timeMs - a.timeMs)[0];
  }
}

interface FoundCluster {
  readonly clusterId: string;
  readonly moments: readonly ListedRestorePoint[];
  readonly isClosed: boolean;
}

/** The id of the cluster that has written the folder. */
function idOf({ clusterId }: { clusterId: string }): string {
  return clusterId.split(".")[0]!;
}

async function choiceText(
  parts: BackupParts,
  { clusterId, moments }: FoundCluster,
): Promise<string> {
  const [first, last] = [moments[0]!, moments.at(-1)!];
  const size = await readRestorePoint(parts, last.name)
    .then(({ partitions }) => `, ${partitions.length} partitions`, () => "");
  return `--cluster ${clusterId} (${isoText(first.timeMs)} to ${isoText(last.timeMs)}${size})`;
}

/** A time as `--at` takes it. */
export function isoText(ms: number): string {
  return new Date(ms).toISOString();
}

function repeating({ clock, onRetry, store }: BackupParts): ReadOnlyStore {
  const repeat = async <T>(request: () => Promise<T>): Promise<T> => {
    for (const pauseMs of PAUSES_MS) {
      try {
        return await request();
      } catch (error) {
        if (!isObjectStoreError(error, "unavailable")) throw error;
        onRetry?.(error as Error);
        await sleep(clock, pauseMs);
      }
    }
    return await request();
  };
  return {
    url: store.url,
    folders: (folder) => repeat(() => store.folders(folder)),
    get: (name, range) => repeat(() => store.get(name, range)),
    list: (prefix, options) => repeat(() => store.list(prefix, options)),
  };
}
