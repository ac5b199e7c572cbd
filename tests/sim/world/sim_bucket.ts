/**
 * An in-memory bucket with the faults of a real one. By default it has no faults and no latency,
 * for unit tests.
 *
 * @module
 */

import { crc32cByTables } from "../../../storage/mod.ts";
import {
  assert,
  checkObjectName,
  type Clock,
  DELETE_OBJECTS_MAX,
  type ObjectBody,
  type ObjectInfo,
  type ObjectRange,
  type ObjectStore,
  ObjectStoreError,
  resolveRange,
  sleep,
} from "../../../world/mod.ts";
import { SeededRandom } from "./random.ts";

/** The faults that a request can have. */
export type Fate =
  /** Status 500 or 503. The request has no effect. */
  | "refused"
  /** Status 403, because the credentials have expired. */
  | "denied"
  /** The request takes effect, but the response is lost or truncated. */
  | "lost"
  /**
   * An upload's body is truncated, and has no effect. A batch delete removes only every second
   * object.
   */
  | "cut"
  /** The request takes effect and responds after a long delay. */
  | "slow"
  /** The request takes effect immediately, but responds after a long delay. */
  | "slowResponse"
  /** The caller times out, and the request arrives long after that. */
  | "late"
  /** The request succeeds, and a duplicate arrives much later. */
  | "repeated";

/** One request. */
export interface BucketRequest {
  readonly kind: "put" | "get" | "head" | "list" | "prefixes" | "delete" | "copy" | "nowMs";
  /**
   * The object name. For a list: the prefix. For a copy: the target. For a batch delete: all names,
   * space-separated.
   */
  readonly name: string;
  /** The sender. */
  readonly from: string;
}

/** A stored object. It is immutable: a write replaces it. */
export interface SimObject {
  readonly bytes: Uint8Array;
  readonly modifiedMs: number;
  readonly isArchived: boolean;
}

/** See {@link SimBucket}. */
export interface SimBucketOptions {
  /** Default: time is fixed at 2026-01-01, and requests have no latency. */
  clock?: Pick<Clock, "wallMs" | "after">;
  random?: SeededRandom;
}

const STILL_MS = Date.UTC(2026, 0, 1);

/**
 * Owns the objects. Each client gets an {@link ObjectStore} from {@link SimBucket.store}. Tests may
 * change all fields.
 */
export class SimBucket {
  /** Objects by name. Deleting an entry simulates a lifecycle rule. */
  readonly objects: Map<string, SimObject> = new Map();
  /** Number of requests by kind. */
  readonly requests: Record<string, number> = {};
  /** The probability of each fault per request. */
  chances: Partial<Record<Fate, number>> = {};
  /**
   * Selects the fault of a request, and overrides `chances`. If it returns a promise, the request
   * waits for it.
   */
  intercept: (request: BucketRequest) => Fate | undefined | Promise<Fate | undefined> = () =>
    undefined;
  /**
   * Called when a request has changed an object. `before` is the previous object with that name.
   */
  onChange: (request: BucketRequest, before: SimObject | undefined) => void = () => {};
  /** Called when a fault is injected into a request. */
  onFate: (request: BucketRequest, fate: Fate) => void = () => {};
  /** One-way latency, in milliseconds. */
  latencyMs = { min: 0, max: 0 };
  /** The long delay of a {@link Fate}, in milliseconds. */
  longMs = { min: 60_000, max: 300_000 };
  /** Listings omit objects that are younger than this, in milliseconds. */
  listLagMs = 0;
  pageObjectsMax = 1000;
  /** Clock skew of the object store, in milliseconds. */
  dateErrorMs = 0;
  /** Timestamp granularity, in milliseconds. S3 has 1000. */
  dateStepMs = 1;
  /** Whether the store supports `If-None-Match`. */
  hasCreateOnly = true;
  hasChecksums = true;
  readonly #clock: SimBucketOptions["clock"];
  readonly #random: SeededRandom;

  constructor({ clock, random = new SeededRandom("bucket") }: SimBucketOptions = {}) {
    this.#clock = clock;
    this.#random = random;
  }

  /** The current time by the object store's clock. */
  get nowMs(): number {
    const ms = (this.#clock?.wallMs() ?? STILL_MS) + this.dateErrorMs;
    return Math.floor(ms / this.dateStepMs) * this.dateStepMs;
  }

  /** Returns the names that start with `prefix`, in order. */
  names(prefix = ""): string[] {
    return [...this.objects.keys()].filter((name) => name.startsWith(prefix)).sort();
  }

  /** Returns a copy with the same objects and the same time, but without faults. */
  copy(options: SimBucketOptions = {}): SimBucket {
    const copy = new SimBucket(options);
    for (const [name, object] of this.objects) copy.objects.set(name, object);
    copy.dateErrorMs = this.nowMs - copy.nowMs;
    return copy;
  }

  /** Moves an object to a storage class that can't be read. */
  archive(name: string): void {
    this.objects.set(name, { ...this.#mustFind(name), isArchived: true });
  }

  /** Returns the object store for the client `from`. */
  store(from = "client"): ObjectStore {
    const send = <T>(kind: BucketRequest["kind"], name: string, work: () => T) =>
      this.#send({ kind, name, from }, work);
    return {
      url: "s3://simulated",
      put: async (name, body, { isCreateOnly = false } = {}) => {
        const bytes = await collect(body);
        await send("put", name, () => {
          if (isCreateOnly && this.hasCreateOnly && this.objects.has(name)) {
            throw new ObjectStoreError("exists", `${name} exists`);
          }
          this.#change({ kind: "put", name, from }, bytes);
        });
      },
      get: (name, range) => send("get", name, () => this.#read(name, range)),
      head: (name) =>
        send("head", name, () => {
          const bytes = this.objects.get(name)?.bytes;
          if (bytes === undefined) return null;
          const crc32c = this.hasChecksums ? crc32cByTables(bytes, 0, bytes.length, 0) : null;
          return { ...this.#infoOf(name), crc32c };
        }),
      list: (prefix, { after = "" } = {}) =>
        send("list", prefix, () => {
          const names = this.#listed(prefix).filter((name) => name > after);
          const objects = names.slice(0, this.pageObjectsMax).map((name) => this.#infoOf(name));
          return { objects, hasMore: names.length > objects.length };
        }),
      prefixes: (prefix) =>
        send("prefixes", prefix, () => {
          const paths = this.#listed(prefix).map((name) => name.slice(prefix.length).split("/"));
          return [...new Set(paths.filter((path) => path.length > 1).map((path) => path[0]!))];
        }),
      delete: (name) =>
        send("delete", name, () => this.#change({ kind: "delete", name, from }, null)),
      deleteMany: (names) => {
        assert(names.length <= DELETE_OBJECTS_MAX, "a batch of deletions fits into one request");
        const remove = (some: readonly string[]) => {
          for (const name of some) this.#change({ kind: "delete", name, from }, null);
        };
        const request = { kind: "delete", name: names.join(" "), from } as const;
        return this.#send(request, () => remove(names), {
          onCut: () => remove(names.filter((_, at) => at % 2 === 1)),
        });
      },
      copy: (source, name) =>
        send(
          "copy",
          name,
          () => this.#change({ kind: "copy", name, from }, this.#readable(source).slice()),
        ),
      nowMs: () => send("nowMs", "", () => this.nowMs),
    };
  }

  async #send<T>(request: BucketRequest, work: () => T, { onCut = () => {} } = {}): Promise<T> {
    this.requests[request.kind] = (this.requests[request.kind] ?? 0) + 1;
    const fate = await this.intercept(request) ?? this.#draw();
    if (fate !== undefined) this.onFate(request, fate);
    const failure = (kind: "denied" | "unavailable") =>
      new ObjectStoreError(kind, `${request.kind} ${request.name}: ${fate} (simulated)`);
    // No caller waits for the response to a late request.
    if (fate === "late" || fate === "repeated") this.#wait(this.longMs).then(work).catch(ignore);
    await this.#wait(fate === "slow" ? this.longMs : this.latencyMs);
    if (fate === "denied") throw failure("denied");
    if (fate === "cut") onCut();
    if (fate === "refused" || fate === "cut" || fate === "late") throw failure("unavailable");
    try {
      return work();
    } finally {
      await this.#wait(fate === "slowResponse" ? this.longMs : this.latencyMs);
      // A lost response hides the result, even an error.
      if (fate === "lost") throw failure("unavailable");
    }
  }

  #draw(): Fate | undefined {
    let left = this.#random.between(0, 1);
    for (const [fate, chance] of Object.entries(this.chances)) {
      left -= chance;
      if (left < 0) return fate as Fate;
    }
  }

  async #wait({ max, min }: { min: number; max: number }): Promise<void> {
    if (this.#clock && max > 0) await sleep(this.#clock as Clock, this.#random.between(min, max));
  }

  #change(request: BucketRequest, bytes: Uint8Array | null): void {
    const before = this.objects.get(request.name);
    if (bytes === null) this.objects.delete(request.name);
    else this.objects.set(request.name, { bytes, modifiedMs: this.nowMs, isArchived: false });
    if (bytes !== null || before !== undefined) this.onChange(request, before);
  }

  #read(name: string, range: ObjectRange): { bytes: Uint8Array; lengthBytes: number } {
    const bytes = this.#readable(name);
    const lengthBytes = bytes.length;
    const { start, end } = resolveRange(range, { name, lengthBytes });
    return { bytes: bytes.slice(start, end), lengthBytes };
  }

  #readable(name: string): Uint8Array {
    checkObjectName(name);
    const { bytes, isArchived } = this.#mustFind(name);
    if (isArchived) throw new ObjectStoreError("archived", `${name} is archived`);
    return bytes;
  }

  #mustFind(name: string): SimObject {
    const object = this.objects.get(name);
    if (object === undefined) throw new ObjectStoreError("missing", `${name} doesn't exist`);
    return object;
  }

  #listed(prefix: string): string[] {
    const names = this.names(prefix);
    const beforeMs = this.nowMs - this.listLagMs;
    if (this.listLagMs === 0) return names;
    return names.filter((name) => this.objects.get(name)!.modifiedMs <= beforeMs);
  }

  #infoOf(name: string): ObjectInfo {
    const { bytes, isArchived, modifiedMs } = this.#mustFind(name);
    return { name, lengthBytes: bytes.length, modifiedMs, isArchived };
  }
}

/** Collects a body. Copies each chunk before it requests the next one. */
async function collect(body: ObjectBody): Promise<Uint8Array> {
  if (body instanceof Uint8Array) return new Uint8Array(body);
  const pieces: Uint8Array[] = [];
  for await (const piece of body) pieces.push(new Uint8Array(piece));
  const bytes = new Uint8Array(pieces.reduce((sum, { length }) => sum + length, 0));
  pieces.reduce((at, piece) => (bytes.set(piece, at), at + piece.length), 0);
  return bytes;
}

function ignore(error: unknown): void {
  if (!(error instanceof ObjectStoreError)) throw error;
}
