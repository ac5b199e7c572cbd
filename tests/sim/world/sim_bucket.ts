/**
 * A bucket in memory, with the faults of a real one. Without options it has none, and answers at once: so unit tests use it.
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

/** What can happen to a request. */
export type Fate =
  /** 500 or 503. Nothing is done. */
  | "refused"
  /** 403: the credentials have ended. */
  | "denied"
  /** It is done, and the answer is lost or cut short. */
  | "lost"
  /** The body of an upload ends early. Nothing is done. Of a batch of deletions, only every second one is done. */
  | "cut"
  /** It is done and answered after a long time. */
  | "slow"
  /** It is done at once, and answered after a long time. */
  | "slowResponse"
  /** The caller gives up, and the request arrives long after that. */
  | "late"
  /** It is done and answered, and arrives again long after that. */
  | "repeated";

/** One request. */
export interface BucketRequest {
  readonly kind: "put" | "get" | "head" | "list" | "folders" | "delete" | "copy" | "nowMs";
  /** Of a list: its prefix. Of a copy: the new name. Of a batch of deletions: all names, with spaces. */
  readonly name: string;
  /** Who sends it. */
  readonly from: string;
}

/** An object as the bucket keeps it. It is replaced, and never changed. */
export interface SimObject {
  readonly bytes: Uint8Array;
  readonly modifiedMs: number;
  readonly isArchived: boolean;
}

/** See {@link SimBucket}. */
export interface SimBucketOptions {
  /** Default: the time stands still at 2026-01-01, and nothing waits. */
  clock?: Pick<Clock, "wallMs" | "after">;
  random?: SeededRandom;
}

const STILL_MS = Date.UTC(2026, 0, 1);

/** The bucket itself. Each user gets an {@link ObjectStore} from {@link SimBucket.store}. A test may change all fields. */
export class SimBucket {
  /** By name. Deleting one here is what a lifecycle rule does. */
  readonly objects: Map<string, SimObject> = new Map();
  /** How many requests of each kind were sent. */
  readonly requests: Record<string, number> = {};
  /** The probability of each fate, for each request. */
  chances: Partial<Record<Fate, number>> = {};
  /** Decides the fate of a request before chance does. The request waits for a promise. */
  intercept: (request: BucketRequest) => Fate | undefined | Promise<Fate | undefined> = () =>
    undefined;
  /** Called when a request has changed an object. `before`: what had its name. */
  onChange: (request: BucketRequest, before: SimObject | undefined) => void = () => {};
  /** Called when a request has a fate. */
  onFate: (request: BucketRequest, fate: Fate) => void = () => {};
  /** Each way, in milliseconds. */
  latencyMs = { min: 0, max: 0 };
  /** The "long time" of a {@link Fate}. */
  longMs = { min: 60_000, max: 300_000 };
  /** Lists lack the objects that are younger, in milliseconds. */
  listLagMs = 0;
  pageObjectsMax = 1000;
  /** How much its clock is wrong, in milliseconds. */
  dateErrorMs = 0;
  /** Its times are whole multiples of this. S3 has 1000. */
  dateStepMs = 1;
  /** Whether it knows `If-None-Match`. */
  hasCreateOnly = true;
  hasChecksums = true;
  readonly #clock: SimBucketOptions["clock"];
  readonly #random: SeededRandom;

  constructor({ clock, random = new SeededRandom("bucket") }: SimBucketOptions = {}) {
    this.#clock = clock;
    this.#random = random;
  }

  /** What its clock says. */
  get nowMs(): number {
    const ms = (this.#clock?.wallMs() ?? STILL_MS) + this.dateErrorMs;
    return Math.floor(ms / this.dateStepMs) * this.dateStepMs;
  }

  /** The names that begin with `prefix`, in order. */
  names(prefix = ""): string[] {
    return [...this.objects.keys()].filter((name) => name.startsWith(prefix)).sort();
  }

  /** Another bucket with the same objects and the same time, and without faults. */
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

  /** The bucket as `from` uses it. */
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
      folders: (folder) =>
        send("folders", folder, () => {
          const paths = this.#listed(folder).map((name) => name.slice(folder.length).split("/"));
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
    // Nobody waits for the answer to a request that arrives late.
    if (fate === "late" || fate === "repeated") this.#wait(this.longMs).then(work).catch(ignore);
    await this.#wait(fate === "slow" ? this.longMs : this.latencyMs);
    if (fate === "denied") throw failure("denied");
    if (fate === "cut") onCut();
    if (fate === "refused" || fate === "cut" || fate === "late") throw failure("unavailable");
    try {
      return work();
    } finally {
      await this.#wait(fate === "slowResponse" ? this.longMs : this.latencyMs);
      // deno-lint-ignore no-unsafe-finally -- a lost answer hides the result, also an error
      if (fate === "lost") throw failure("unavailable");
    }
  }

  #draw(): Fate | undefined {
    let left = this.#random.between(0, 1);
    for (const [fate, chance] of Object.entries(this.chances)) {
      if ((left -= chance) < 0) return fate as Fate;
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
    const bytes = this.#readable(name), lengthBytes = bytes.length;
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
    const names = this.names(prefix), beforeMs = this.nowMs - this.listLagMs;
    if (this.listLagMs === 0) return names;
    return names.filter((name) => this.objects.get(name)!.modifiedMs <= beforeMs);
  }

  #infoOf(name: string): ObjectInfo {
    const { bytes, isArchived, modifiedMs } = this.#mustFind(name);
    return { name, lengthBytes: bytes.length, modifiedMs, isArchived };
  }
}

/** Copies each piece before it asks for the next one. */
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
