/**
 * A bucket as an argument: objects with names, which appear whole or not at all.
 *
 * @module
 */

/** Objects in one page of a list, as in S3. */
export const PAGE_OBJECTS_MAX = 1000;
/** Maximum number of names for {@link ObjectStore.deleteMany}, as in S3. */
export const DELETE_OBJECTS_MAX = 1000;
/** Maximum size of one read, in bytes. It also bounds a range whose length comes from an object's own content. */
export const GET_BYTES_MAX = 256 * 1024 * 1024;
/** Maximum number of folders that {@link ObjectStore.folders} returns. */
export const FOLDERS_MAX = 100_000;
/** Maximum length of an object's name, as in S3. */
const NAME_LENGTH_MAX = 1024;

/** Why a call to an {@link ObjectStore} failed. */
export type ObjectStoreErrorKind =
  /** There is no object with this name. */
  | "missing"
  /** `isCreateOnly`, and the name is taken: perhaps by an earlier attempt of the same call. */
  | "exists"
  /** The object is in a storage class that can't be read at once, such as Glacier. */
  | "archived"
  /** There are no credentials, they have ended, or they lack the right. */
  | "denied"
  /** The bucket or directory doesn't exist. */
  | "noBucket"
  /** The name isn't valid, or the object exceeds the read's size limit or isn't a regular file. A retry doesn't help. */
  | "invalid"
  /** Everything else: no answer, a server's error, a body that was cut. A write may have happened, or happen later. */
  | "unavailable";

/** A call to an {@link ObjectStore} failed. */
export class ObjectStoreError extends Error {
  override readonly name = "ObjectStoreError";
  readonly kind: ObjectStoreErrorKind;
  /** What the user should change, if the store knows more than the kind says. A sentence without its period. */
  readonly advice: string | undefined;

  constructor(
    kind: ObjectStoreErrorKind,
    message: string,
    { advice }: { advice?: string | undefined } = {},
  ) {
    super(message);
    this.advice = advice;
    this.kind = kind;
  }
}

/** Whether `error` is an {@link ObjectStoreError} of this kind. */
export function isObjectStoreError(error: unknown, kind: ObjectStoreErrorKind): boolean {
  return error instanceof ObjectStoreError && error.kind === kind;
}

/** What a list says of an object. */
export interface ObjectInfo {
  name: string;
  lengthBytes: number;
  /** When it was written, by the store's clock: milliseconds since 1970. */
  modifiedMs: number;
  /** Whether its storage class keeps it from being read at once. */
  isArchived: boolean;
}

/** See {@link ObjectStore.head}. */
export interface ObjectHead extends ObjectInfo {
  /** CRC-32C of all its bytes; `null`: the store doesn't keep one. */
  crc32c: number | null;
}

/**
 * What a read returns. ⛔ U1. Each form has a size limit, because the bucket is not trusted.
 *
 * - `start`, `length`: that range. Bytes beyond the object's end are left out. `length` is at least 1.
 * - `last`: the last bytes, at least 1.
 * - `bytesMax`: the whole object. A larger object is `invalid`, and is not read.
 */
export type ObjectRange =
  | { start: number; length: number }
  | { last: number }
  | { bytesMax: number };

/** See {@link ObjectStore.get}. */
export interface ObjectBytes {
  /** The caller's own. */
  bytes: Uint8Array;
  /** Of the whole object. */
  lengthBytes: number;
}

/** See {@link ObjectStore.list}. */
export interface ObjectPage {
  /** In the order of their names. */
  objects: ObjectInfo[];
  /** Whether more follow: ask again with the last name as `after`. */
  hasMore: boolean;
}

/**
 * The bytes of an object: all at once, or in pieces of any size. The store has copied a piece when it asks for the next one,
 * and holds only some megabytes of them. If the iterator throws, `put` throws the same and no object appears.
 */
export type ObjectBody = Uint8Array | AsyncIterable<Uint8Array>;

/**
 * A bucket of S3, or a directory. Names are relative to {@link url}: ASCII without spaces, with `/` between their parts.
 * No part is empty or begins with `.`, and no object has the name of a folder.
 *
 * Each call ends, and fails only with an {@link ObjectStoreError}. The store repeats a request for some seconds; after
 * that it is up to the caller.
 */
export interface ObjectStore {
  /** As the user wrote it, such as `s3://backups/prod`, without a slash at the end. */
  readonly url: string;
  /**
   * Writes an object, durably. ⛔ Some stores ignore `isCreateOnly`, so no rule may rest on it alone.
   *
   * @throws `exists`
   */
  put(name: string, body: ObjectBody, options?: { isCreateOnly?: boolean }): Promise<void>;
  /** Reads an object or a part of it. @throws `missing`, `archived`, `invalid` */
  get(name: string, range: ObjectRange): Promise<ObjectBytes>;
  /** Looks at an object; `null`: there is none. */
  head(name: string): Promise<ObjectHead | null>;
  /**
   * Lists up to 1,000 objects whose names begin with `prefix`, and come after `after`. The newest may be left out. Names
   * that aren't valid are always left out.
   */
  list(prefix: string, options?: { after?: string }): Promise<ObjectPage>;
  /** Lists the folders in `folder`, which is empty or ends with `/`: in order, without that and without slashes. */
  folders(folder: string): Promise<string[]>;
  /** Deletes an object. It is no error if there is none. */
  delete(name: string): Promise<void>;
  /**
   * Deletes up to {@link DELETE_OBJECTS_MAX} objects in any order, with one request if the store can. It resolves when all
   * are deleted. After a failure, any of them may be.
   */
  deleteMany(names: readonly string[]): Promise<void>;
  /** Copies an object within the store. It replaces `to`. @throws `missing`, `archived` */
  copy(from: string, to: string): Promise<void>;
  /** Asks the store for its time: milliseconds since 1970. It may be a second behind, since S3 tells whole seconds. */
  nowMs(): Promise<number>;
  /** Names settings of the bucket that delete or archive objects under `prefix`, if the store has such and may read them. */
  lifecycleRules?(prefix: string): Promise<string[]>;
  /** Reports on the store's own features and configuration, for `walrus check-bucket`. It may write to `scratch`. */
  review?(scratch: string): Promise<StoreFinding[]>;
  /** Permanently deletes all versions of the objects in a folder, if the store has versions. `folder` isn't empty. */
  deleteVersions?(folder: string): Promise<void>;
}

/** One result of `walrus check-bucket`. */
export interface StoreFinding {
  /** `warn`: Walrus works, with a drawback. `fail`: the backup doesn't work, or isn't safe. */
  status: "ok" | "warn" | "fail";
  text: string;
  advice?: string | undefined;
}

/** Whether an object can have this name. Such a name can't lead out of a directory. */
export function isObjectName(name: string): boolean {
  return name.length <= NAME_LENGTH_MAX &&
    name.split("/").every((part) => /^[!-~]+$/.test(part) && !part.startsWith("."));
}

/** Names can come from the bucket's content, so this is no assertion. @throws {ObjectStoreError} `invalid` */
export function checkObjectName(name: string): void {
  if (isObjectName(name)) return;
  const shown = JSON.stringify(name.slice(0, 200));
  throw new ObjectStoreError("invalid", `${shown} is not a valid object name`);
}

/** The maximum number of bytes that a read of `range` returns. */
export function bytesMaxOf(range: ObjectRange): number {
  const bytes = "last" in range ? range.last : "start" in range ? range.length : range.bytesMax;
  return Math.min(bytes, GET_BYTES_MAX);
}

/**
 * Where a range is in an object. Every store calls this before it allocates memory.
 *
 * @throws {ObjectStoreError} `invalid` if the read exceeds its size limit.
 */
export function placeOf(
  range: ObjectRange,
  { lengthBytes, name }: Pick<ObjectInfo, "lengthBytes" | "name">,
): { start: number; end: number } {
  let start = 0, end = lengthBytes;
  if ("last" in range) start = Math.max(0, lengthBytes - range.last);
  if ("start" in range) {
    start = Math.min(range.start, lengthBytes);
    end = Math.min(start + range.length, lengthBytes);
  }
  const bytesMax = bytesMaxOf(range);
  if (start >= 0 && end >= start && end - start <= bytesMax) return { start, end };
  throw new ObjectStoreError(
    "invalid",
    `a read of ${end - start} bytes of ${name} exceeds the limit of ${bytesMax} bytes`,
  );
}

/** Lists all objects whose names begin with `prefix` and come after `after`, in order. */
export async function* listObjects(
  store: Pick<ObjectStore, "list">,
  prefix: string,
  after?: string,
): AsyncGenerator<ObjectInfo> {
  for (let hasMore = true; hasMore;) {
    const page = await store.list(prefix, after === undefined ? {} : { after });
    const last = page.objects.at(-1)?.name;
    if (last !== undefined && after !== undefined && last <= after) {
      throw new ObjectStoreError("unavailable", `the list of ${prefix} repeats a page`);
    }
    yield* page.objects;
    after = last;
    hasMore = page.hasMore && after !== undefined;
  }
}
