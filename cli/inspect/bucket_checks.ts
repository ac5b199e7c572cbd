/**
 * The checks of `walrus check-bucket`. They call each `ObjectStore` method and verify the result.
 * All test objects are under one new prefix, which is deleted at the end.
 *
 * @module
 */

import {
  asU8,
  Backoff,
  type Clock,
  DELETE_OBJECTS_MAX,
  isObjectStoreError,
  listObjects,
  type ObjectRange,
  type ObjectStore,
  ObjectStoreError,
  type ObjectStoreErrorKind,
  PAGE_OBJECTS_MAX,
  resolveRange,
  sleep,
  type StoreFinding,
} from "../../world/mod.ts";
import { forEachConcurrently } from "../../server/common/concurrency.ts";

/** Large enough to need more than one part in a multipart upload. */
const LARGE_BYTES = 17 * 1024 * 1024;
const SMALL_BYTES = 1000;
const REQUESTS_IN_FLIGHT = 16;
/** Maximum clock skew that causes no warning, in milliseconds. */
const SKEW_MS_MAX = 60_000;
/** Backoff between listings. An eventually consistent listing may omit the newest objects. */
const LIST_BACKOFF = new Backoff({ minMs: 2500, maxMs: 10_000 });
const LIST_RETRIES_MAX = 3;
/**
 * Contains the special characters of real object names, which the request signature must encode.
 */
const SMALL_OBJECT_NAME = "segments/=orders~1/small_0.a";

const KIND_ADVICE: Readonly<Partial<Record<ObjectStoreErrorKind, string>>> = {
  denied: "Check the credentials, or the owner and permissions of the directory",
  noBucket: "Check the bucket name or the mount. Walrus doesn't create buckets or directories",
  unavailable: "Check the network, and AWS_ENDPOINT_URL_S3 or the mount",
};
const INCOMPATIBLE_ADVICE =
  "Remove any cache or proxy in front of the object store, or use a different object store";

/** Options of {@link checkBucket}. */
export interface BucketCheckOptions {
  clock: Clock;
  /** Prefix for the test objects. It must not exist yet. */
  prefix: string;
  /** Aborts the remaining checks. The test objects are still deleted. */
  signal?: AbortSignal;
}

/** A check returns nothing if it passes, returns a warning, or throws if it fails. */
type Check = () => Promise<Omit<StoreFinding, "status"> | void>;

/**
 * Runs all checks and yields their findings. Object store errors become findings, not exceptions.
 */
export async function* checkBucket(
  store: ObjectStore,
  options: BucketCheckOptions,
): AsyncGenerator<StoreFinding> {
  const checks = new BucketChecks(store, options);
  let cleanup: StoreFinding | null;
  try {
    yield* checks.run();
  } finally {
    cleanup = await checks.cleanUp(); // runs even if the caller stops early, for example after a broken pipe
  }
  if (cleanup !== null) yield cleanup;
}

/** Owns the test objects of one run. */
class BucketChecks {
  readonly #store: ObjectStore;
  readonly #options: BucketCheckOptions;
  /** Names of objects that may exist. A failed write may still have taken effect. */
  readonly #writtenNames = new Set<string>();
  #canDelete = true;

  constructor(store: ObjectStore, options: BucketCheckOptions) {
    this.#store = store;
    this.#options = options;
  }

  async *run(): AsyncGenerator<StoreFinding> {
    // If a basic check fails, all other checks would fail with the same error.
    const basic: Record<string, Check> = {
      "list the bucket": async () => {
        await this.#store.prefixes("");
      },
      "write and read an object": () => this.#checkSmall(),
    };
    const others: Record<string, Check> = {
      "HEAD and GET of a missing object": () => this.#checkMissing(),
      "overwrite an object, and write an empty one": () => this.#checkOverwrite(),
      "conditional create": () => this.#checkCreateOnly(),
      "clock skew": () => this.#checkClock(),
      "delete an object": () => this.#checkDelete(),
      "write 17 MiB (multipart), and read it in ranges": () => this.#checkLarge(),
      "copy an object": () => this.#checkCopy(),
      "list more than one page": () => this.#checkPaging(),
    };
    for (const [name, check] of Object.entries({ ...basic, ...others })) {
      const finding = await findingOf(name, check);
      if (this.#options.signal?.aborted) return yield { status: "fail", text: "interrupted" };
      yield finding;
      if (finding.status === "fail" && name in basic) return;
    }
    yield* await this.#store.review?.(this.#nameOf("aborted")).catch((error) => [
      failureOf("read the bucket's configuration", error),
    ]) ?? [];
  }

  async cleanUp(): Promise<StoreFinding | null> {
    if (this.#writtenNames.size === 0) return null;
    const store = this.#store;
    const { prefix } = this.#options;
    const advice = `Delete ${store.url}/${prefix}/ manually`;
    try {
      const names = [...this.#writtenNames];
      while (names.length > 0) await store.deleteMany(names.splice(0, DELETE_OBJECTS_MAX));
    } catch (error) {
      const text = `test objects may remain: ${(error as Error).message}`;
      return { status: "warn", text, advice };
    }
    // A node doesn't need permission to delete versions, so a failure is harmless. `review()`
    // reports versioning.
    const keepsVersions = await store.deleteVersions?.(prefix).then(() => false, () => true);
    const note = keepsVersions ? ` (with versioning, old versions remain in ${prefix}/)` : "";
    return { status: "ok", text: `delete the test objects${note}` };
  }

  async #checkSmall(): Promise<void> {
    const bytes = patternOf(SMALL_BYTES);
    await this.#verifyObject(await this.#put(SMALL_OBJECT_NAME, bytes), bytes);
  }

  async #checkMissing(): Promise<void> {
    const name = this.#nameOf("missing");
    expect(await this.#store.head(name) === null, "HEAD found an object that was never written");
    const isMissing = await failsWith("missing", this.#store.get(name, { bytesMax: SMALL_BYTES }));
    expect(isMissing, "GET returned an object that was never written");
  }

  async #checkOverwrite(): Promise<void> {
    for (const bytes of [patternOf(20), patternOf(10), patternOf(0)]) {
      await this.#verifyObject(await this.#put("overwritten", bytes), bytes);
    }
  }

  async #checkCreateOnly(): ReturnType<Check> {
    const name = await this.#put("created", patternOf(10), { isCreateOnly: true });
    if (await failsWith("exists", this.#put("created", patternOf(20), { isCreateOnly: true }))) {
      return await this.#verifyObject(name, patternOf(10));
    }
    return {
      text: "the object store ignores If-None-Match and overwrites the object",
      advice:
        "Set WALRUS_S3_CONDITIONAL_WRITES=off, so that Walrus checks with HEAD before it creates an object",
    };
  }

  async #checkClock(): ReturnType<Check> {
    const { clock } = this.#options;
    const beforeMs = await this.#store.nowMs();
    const head = await this.#store.head(await this.#put("clock", patternOf(1)));
    const localMs = clock.wallMs();
    const storeMs = await this.#store.nowMs();
    const modifiedMs = head?.modifiedMs ?? NaN;
    // Bucket garbage collection compares these two times to decide whether an object is old enough
    // to delete.
    if (!(modifiedMs >= beforeMs - SKEW_MS_MAX && modifiedMs <= storeMs + SKEW_MS_MAX)) {
      const text =
        "the modification time of a new object differs from the object store's current time";
      const advice = "Synchronize the clocks of the object store's servers and its proxy";
      throw new ObjectStoreError("unavailable", text, { advice });
    }
    const skewMs = Math.max(storeMs - clock.wallMs(), localMs - storeMs);
    if (skewMs <= SKEW_MS_MAX) return;
    const skewSeconds = Math.round(skewMs / 1000);
    return {
      text: `the object store's clock differs from the local clock by ${skewSeconds} s`,
      advice: "Synchronize both clocks. Restore points use the object store's time",
    };
  }

  async #checkDelete(): ReturnType<Check> {
    const name = await this.#put("deleted", patternOf(1));
    try {
      await this.#store.delete(name);
    } catch (error) {
      this.#canDelete = false;
      if (!isObjectStoreError(error, "denied")) throw error;
      const { advice, message } = error as ObjectStoreError;
      return {
        text: `objects can't be deleted, so the bucket will grow without limit: ${message}`,
        advice,
      };
    }
    expect(await this.#store.head(name) === null, "the object still exists after it was deleted");
    await this.#store.delete(name); // deletion must be idempotent
    const batch = [
      await this.#put("deleted", patternOf(1)),
      await this.#put("deleted2", patternOf(1)),
    ];
    await this.#store.deleteMany([...batch, this.#nameOf("missing")]);
    for (const one of batch) {
      expect(
        await this.#store.head(one) === null,
        "an object still exists after a batch delete",
      );
    }
  }

  async #checkLarge(): Promise<void> {
    const bytes = patternOf(LARGE_BYTES);
    const name = await this.#put("large", bytes, { isCreateOnly: true });
    await this.#verifyObject(name, bytes);
    const ranges: ObjectRange[] = [
      { start: 1, length: 100 },
      { start: LARGE_BYTES - 1024 * 1024 - 50, length: 100 }, // across two parts
      { start: LARGE_BYTES - 10, length: 100 },
      { start: LARGE_BYTES, length: 100 },
      { last: 100 },
    ];
    for (const range of ranges) await this.#verifyRange(name, { bytes, range });
    const range = { last: 2 * SMALL_BYTES };
    await this.#verifyRange(this.#nameOf(SMALL_OBJECT_NAME), {
      bytes: patternOf(SMALL_BYTES),
      range,
    });
  }

  /** Copies the large object, or the small one if the large upload failed. */
  async #checkCopy(): Promise<void> {
    const large = await this.#store.head(this.#nameOf("large"));
    const name = this.#nameOf("copy");
    this.#writtenNames.add(name);
    await this.#store.copy(large?.name ?? this.#nameOf(SMALL_OBJECT_NAME), name);
    await this.#verifyObject(name, patternOf(large === null ? SMALL_BYTES : LARGE_BYTES));
  }

  /**
   * Checks that listings continue beyond their first page. Each test object has its own prefix, so
   * both the object listing and the prefix listing need a second page.
   */
  async #checkPaging(): ReturnType<Check> {
    if (!this.#canDelete) {
      return { text: "skipped, because the 1,001 test objects could not be deleted" };
    }
    const store = this.#store;
    const prefix = this.#nameOf("pages/");
    const names = Array.from({ length: PAGE_OBJECTS_MAX + 1 }, (_, n) => `${10_000 + n}`);
    const write = (name: string) => this.#put(`pages/${name}/a`, patternOf(1));
    await forEachConcurrently(names, write, { concurrency: REQUESTS_IN_FLIGHT });
    const expected = names.map((name) => `${prefix}${name}/a 1`).join();
    for (let attempt = 0;; attempt++) {
      const objects = await Array.fromAsync(listObjects(store, prefix));
      const listed = objects.map(({ lengthBytes, name }) => `${name} ${lengthBytes}`).join();
      const found = await store.prefixes(prefix);
      if (listed === expected && found.join() === names.join()) {
        return attempt === 0 ? undefined : { text: "new objects appear in listings with a delay" };
      }
      expect(
        attempt < LIST_RETRIES_MAX,
        `the listings don't match the written objects: found ${objects.length} objects and ` +
          `${found.length} prefixes, expected ${names.length} of each`,
      );
      await sleep(this.#options.clock, LIST_BACKOFF.ceilingMs(attempt + 1));
    }
  }

  #nameOf(name: string): string {
    return `${this.#options.prefix}/${name}`;
  }

  /** Returns the object's full name. */
  async #put(relativeName: string, bytes: Uint8Array, options = {}): Promise<string> {
    this.#options.signal?.throwIfAborted();
    const name = this.#nameOf(relativeName);
    const isNew = !this.#writtenNames.has(name);
    this.#writtenNames.add(name);
    await this.#store.put(name, bytes, options).catch((error) => {
      if (isNew && isObjectStoreError(error, "denied")) this.#writtenNames.delete(name);
      throw error;
    });
    return name;
  }

  async #verifyObject(name: string, bytes: Uint8Array): Promise<void> {
    const lengthBytes = (await this.#store.head(name))?.lengthBytes ?? "no";
    expect(lengthBytes === bytes.length, `HEAD reports ${lengthBytes} bytes, not ${bytes.length}`);
    await this.#verifyRange(name, { bytes, range: { bytesMax: LARGE_BYTES } });
  }

  async #verifyRange(
    name: string,
    { bytes, range }: { bytes: Uint8Array; range: ObjectRange },
  ): Promise<void> {
    const { end, start } = resolveRange(range, { name, lengthBytes: bytes.length });
    const read = await this.#store.get(name, range);
    const isEqual = read.lengthBytes === bytes.length && read.bytes.length === end - start &&
      read.bytes.every((byte, at) => byte === bytes[start + at]);
    expect(isEqual, `bytes ${start} to ${end} differ from what was written`);
  }
}

async function findingOf(name: string, check: Check): Promise<StoreFinding> {
  try {
    const warning = await check();
    if (warning === undefined) return { status: "ok", text: name };
    return { status: "warn", text: `${name}: ${warning.text}`, advice: warning.advice };
  } catch (error) {
    return failureOf(name, error);
  }
}

function failureOf(name: string, error: unknown): StoreFinding {
  const { advice, kind, message } = error as ObjectStoreError;
  return { status: "fail", text: `${name}: ${message}`, advice: advice ?? KIND_ADVICE[kind] };
}

/** Fails a check whose requests succeeded but returned an incorrect result. */
function expect(condition: boolean, text: string): void {
  if (!condition) throw new ObjectStoreError("invalid", text, { advice: INCOMPATIBLE_ADVICE });
}

/** Returns whether a call fails with the given error kind. Rethrows other errors. */
async function failsWith(kind: ObjectStoreErrorKind, call: Promise<unknown>): Promise<boolean> {
  return await call.then(() => false, (error) => {
    if (isObjectStoreError(error, kind)) return true;
    throw error;
  });
}

/**
 * Returns bytes that depend on their position and the length, to expose a shifted range or a stale
 * object.
 */
function patternOf(lengthBytes: number): Uint8Array {
  const bytes = new Uint8Array(lengthBytes);
  for (let at = 0; at < lengthBytes; at++) {
    bytes[at] = asU8(Math.imul(at + lengthBytes, 0x9e3779b1) >>> 24);
  }
  return bytes;
}
