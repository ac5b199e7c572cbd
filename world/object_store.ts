/**
 * The injectable object store: a bucket of named objects, each of which is written atomically.
 * Every read has a size limit, because the bucket is not trusted (rule U1 in
 * docs/internals/backup.md).
 *
 * @module
 */

/** Maximum number of objects in one page of a listing, as in S3. */
export const PAGE_OBJECTS_MAX = 1000;
/** Maximum number of names for {@link ObjectStore.deleteMany}, as in S3. */
export const DELETE_OBJECTS_MAX = 1000;
/**
 * Maximum size of one read, in bytes. It also bounds a range whose length comes from an object's
 * own content.
 */
export const GET_BYTES_MAX = 256 * 1024 * 1024;
/** Maximum number of prefixes that {@link ObjectStore.prefixes} returns. */
export const PREFIXES_MAX = 100_000;
/** Maximum length of an object's name, as in S3. */
const NAME_LENGTH_MAX = 1024;

/** Why a call to an {@link ObjectStore} failed. */
export type ObjectStoreErrorKind =
  /** There is no object with this name. */
  | "missing"
  /**
   * The write was `isCreateOnly`, and the object exists, possibly from an earlier attempt of the
   * same call.
   */
  | "exists"
  /** The object is in an archive storage class, such as Glacier, and cannot be read immediately. */
  | "archived"
  /** The credentials are missing, expired or not authorized. */
  | "denied"
  /** The bucket or directory doesn't exist. */
  | "noBucket"
  /**
   * The name is invalid, or the object exceeds the read's size limit or is not a regular file. Not
   * retriable.
   */
  | "invalid"
  /**
   * Any other failure, such as a timeout, server error or truncated body. A write may still take
   * effect.
   */
  | "unavailable";

/** A call to an {@link ObjectStore} failed. */
export class ObjectStoreError extends Error {
  override readonly name = "ObjectStoreError";
  readonly kind: ObjectStoreErrorKind;
  /** Store-specific advice for the operator, as a sentence without the final period. */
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

/** An object's metadata in a listing. */
export interface ObjectInfo {
  name: string;
  lengthBytes: number;
  /** Modification time by the object store's clock, as Unix time in milliseconds. */
  modifiedMs: number;
  /** Whether the object is in an archive storage class. */
  isArchived: boolean;
}

/** See {@link ObjectStore.head}. */
export interface ObjectHead extends ObjectInfo {
  /** CRC-32C of the entire object, or `null` if the object store has none. */
  crc32c: number | null;
}

/**
 * The range of a read. Every form has a size limit, because the bucket is not trusted (rule U1 in
 * docs/internals/backup.md).
 *
 * - `start`, `length`: that range, clipped at the end of the object. `length` is at least 1.
 * - `last`: that number of bytes at the end, at least 1.
 * - `bytesMax`: the entire object. A larger object fails as `invalid`, and is not read.
 */
export type ObjectRange =
  | { start: number; length: number }
  | { last: number }
  | { bytesMax: number };

/** See {@link ObjectStore.get}. */
export interface ObjectBytes {
  /** The requested bytes. The caller owns them. */
  bytes: Uint8Array;
  /** Size of the entire object. */
  lengthBytes: number;
}

/** See {@link ObjectStore.list}. */
export interface ObjectPage {
  /** Sorted by name. */
  objects: ObjectInfo[];
  /** Whether more objects follow. To continue, pass the last name as `after`. */
  hasMore: boolean;
}

/**
 * The content of an object, as one array or as chunks of any size. The store copies each chunk
 * before it requests the next, and buffers only a few megabytes. If the iterator throws, `put`
 * rethrows the error and creates no object.
 */
export type ObjectBody = Uint8Array | AsyncIterable<Uint8Array>;

/**
 * An S3 bucket or a directory. Names are relative to {@link url}, and are `/`-separated ASCII
 * without spaces. No component is empty or starts with `.`, and no object has the same name as a
 * directory prefix.
 *
 * Every call terminates, and fails only with an {@link ObjectStoreError}. The store retries a
 * request for a few seconds. Further retries are up to the caller.
 */
export interface ObjectStore {
  /** The configured URL without a trailing slash, such as `s3://backups/prod`. */
  readonly url: string;
  /**
   * Durably writes an object. ⛔ Some stores ignore `isCreateOnly`, so no safety property may depend
   * on it alone.
   *
   * @throws `exists`
   */
  put(name: string, body: ObjectBody, options?: { isCreateOnly?: boolean }): Promise<void>;
  /** Reads an object or a part of it. @throws `missing`, `archived`, `invalid` */
  get(name: string, range: ObjectRange): Promise<ObjectBytes>;
  /** Returns an object's metadata, or `null` if it does not exist. */
  head(name: string): Promise<ObjectHead | null>;
  /**
   * Lists up to 1,000 objects whose names start with `prefix` and sort after `after`. Recently
   * written objects may be omitted. Invalid names are always omitted.
   */
  list(prefix: string, options?: { after?: string }): Promise<ObjectPage>;
  /**
   * Lists the child prefixes of `prefix` (empty, or ending with `/`) as sorted, relative names
   * without slashes.
   */
  prefixes(prefix: string): Promise<string[]>;
  /** Deletes an object. Succeeds if it does not exist. */
  delete(name: string): Promise<void>;
  /**
   * Deletes up to {@link DELETE_OBJECTS_MAX} objects in any order, in one request if the store
   * supports that. After a failure, any subset of them may have been deleted.
   */
  deleteMany(names: readonly string[]): Promise<void>;
  /** Copies an object within the store. It replaces `to`. @throws `missing`, `archived` */
  copy(from: string, to: string): Promise<void>;
  /**
   * Returns the object store's Unix time in milliseconds. It may lag by 1 s, which is the
   * resolution of S3.
   */
  nowMs(): Promise<number>;
  /**
   * Returns the lifecycle rules that delete or archive objects under `prefix`, if they are
   * supported and readable.
   */
  lifecycleRules?(prefix: string): Promise<string[]>;
  /**
   * Checks the store's features and configuration, for `walrus check-bucket`. It may write to
   * `scratch`.
   */
  review?(scratch: string): Promise<StoreFinding[]>;
  /**
   * Permanently deletes all object versions under a non-empty prefix, if the store supports
   * versioning.
   */
  deleteVersions?(prefix: string): Promise<void>;
}

/** One result of `walrus check-bucket`. */
export interface StoreFinding {
  /** `warn`: Walrus works, with a limitation. `fail`: the backup does not work, or is unsafe. */
  status: "ok" | "warn" | "fail";
  text: string;
  advice?: string | undefined;
}

/** Whether `name` is a valid object name. A valid name cannot escape a directory. */
export function isObjectName(name: string): boolean {
  return name.length <= NAME_LENGTH_MAX &&
    name.split("/").every((part) => /^[!-~]+$/.test(part) && !part.startsWith("."));
}

/**
 * Validates a name, which may come from untrusted bucket content.
 * @throws {ObjectStoreError} `invalid`
 */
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
 * Resolves a range to byte positions in an object. Every store calls this before it allocates
 * memory.
 *
 * @throws {ObjectStoreError} `invalid` if the read exceeds its size limit.
 */
export function resolveRange(
  range: ObjectRange,
  { lengthBytes, name }: Pick<ObjectInfo, "lengthBytes" | "name">,
): { start: number; end: number } {
  let start = 0;
  let end = lengthBytes;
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

/** Lists all objects whose names start with `prefix` and sort after `after`, in order. */
export async function* listObjects(
  store: Pick<ObjectStore, "list">,
  prefix: string,
  after?: string,
): AsyncGenerator<ObjectInfo> {
  for (let hasMore = true; hasMore;) {
    const page = await store.list(prefix, after === undefined ? {} : { after });
    const last = page.objects.at(-1)?.name;
    if (last !== undefined && after !== undefined && last <= after) {
      throw new ObjectStoreError("unavailable", `listing ${prefix} returned a duplicate page`);
    }
    yield* page.objects;
    after = last;
    hasMore = page.hasMore && after !== undefined;
  }
}
