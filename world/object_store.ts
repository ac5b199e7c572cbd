/**
 * A bucket as an argument: objects with names, which appear whole or not at all.
 *
 * @module
 */

import { assert } from "./assert.ts";

/** Objects in one page of a list, as in S3. */
export const PAGE_OBJECTS_MAX = 1000;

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
  /** Everything else: no answer, a server's error, a body that was cut. A write may have happened, or happen later. */
  | "unavailable";

/** A call to an {@link ObjectStore} failed. */
export class ObjectStoreError extends Error {
  override readonly name = "ObjectStoreError";
  readonly kind: ObjectStoreErrorKind;

  constructor(kind: ObjectStoreErrorKind, message: string) {
    super(message);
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

/** `length` bytes from `start` on, or the `last` so many. Both are at least 1. What the object lacks is left out. */
export type ObjectRange = { start: number; length: number } | { last: number };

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
  /** Reads an object or a part of it. @throws `missing`, `archived` */
  get(name: string, range?: ObjectRange): Promise<ObjectBytes>;
  /** Looks at an object; `null`: there is none. */
  head(name: string): Promise<ObjectHead | null>;
  /** Lists up to 1,000 objects whose names begin with `prefix`, and come after `after`. The newest may be left out. */
  list(prefix: string, options?: { after?: string }): Promise<ObjectPage>;
  /** Lists the folders in `folder`, which is empty or ends with `/`: in order, without that and without slashes. */
  folders(folder: string): Promise<string[]>;
  /** Deletes an object. It is no error if there is none. */
  delete(name: string): Promise<void>;
  /** Copies an object within the store. It replaces `to`. @throws `missing`, `archived` */
  copy(from: string, to: string): Promise<void>;
  /** Asks the store for its time: milliseconds since 1970. It may be a second behind, since S3 tells whole seconds. */
  nowMs(): Promise<number>;
  /** Names settings of the bucket that delete or archive objects under `prefix`, if the store has such and may read them. */
  lifecycleRules?(prefix: string): Promise<string[]>;
}

/** Asserts that `name` can be that of an object. */
export function checkObjectName(name: string): void {
  const isGood = name.split("/").every((part) => /^[!-~]+$/.test(part) && !part.startsWith("."));
  assert(isGood, "an object's name has parts in ASCII, and none begins with a dot");
}

/** Where a range is in an object of this length. Without a range: all of it. */
export function placeOf(
  range: ObjectRange | undefined,
  lengthBytes: number,
): { start: number; end: number } {
  if (range === undefined) return { start: 0, end: lengthBytes };
  if ("last" in range) return { start: Math.max(0, lengthBytes - range.last), end: lengthBytes };
  const start = Math.min(range.start, lengthBytes);
  return { start, end: Math.min(start + range.length, lengthBytes) };
}

/** Lists all objects whose names begin with `prefix` and come after `after`, in order. */
export async function* listObjects(
  store: Pick<ObjectStore, "list">,
  prefix: string,
  after?: string,
): AsyncGenerator<ObjectInfo> {
  for (let hasMore = true; hasMore;) {
    const page = await store.list(prefix, after === undefined ? {} : { after });
    yield* page.objects;
    after = page.objects.at(-1)?.name;
    hasMore = page.hasMore && after !== undefined;
  }
}
