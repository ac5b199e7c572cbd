/**
 * The worker thread that builds objects from the logs and accesses the bucket. `bucket_thread.ts`
 * is its client.
 *
 * @module
 */

import { openShim } from "../../ffi/shim.ts";
import { RateLimit } from "../../server/common/rate_limit.ts";
import { objectBuilderOf } from "../../server/features/backup/object_builder.ts";
import { directReaderOf } from "../../storage/disk/direct_reads.ts";
import {
  type Crc32c,
  crc32cByTables,
  type ReadFile,
  UnreadableFramesError,
} from "../../storage/mod.ts";
import { sleep } from "../../world/clock.ts";
import { DIRECT_BLOCK_BYTES } from "../../world/disk.ts";
import {
  type ObjectBody,
  type ObjectBytes,
  type ObjectStore,
  ObjectStoreError,
} from "../../world/object_store.ts";
import { RealClock } from "../../world/real/clock.ts";
import { DirectoryStore } from "../../world/real/directory_store.ts";
import type { BucketMethod, BucketSettings, FromBucket, ToBucket } from "./bucket_thread.ts";
import { GarbageCollector } from "../process/garbage_collector.ts";
import { lowerPriority } from "./worker_priority.ts";

/**
 * This thread collects V8's young generation when it exceeds this size. `node:worker_threads` could
 * set such a limit, but we avoid that module, because it transfers bytes between threads slowly.
 */
const YOUNG_BYTES_MAX = 6 * 1024 * 1024;

/** The global scope of a worker. */
interface WorkerScope {
  onmessage: (event: { data: BucketSettings | ToBucket }) => void;
  postMessage: (message: FromBucket, transfer?: ArrayBufferLike[]) => void;
}

interface WorkerResources {
  store: ObjectStore;
  crc32c: Crc32c;
  readFile: ReadFile;
}

class BucketWorker {
  readonly #scope: WorkerScope;
  readonly #clock = new RealClock();
  readonly #resources: Promise<WorkerResources>;
  readonly #settings: BucketSettings;
  /** Callbacks that wait for the next stream item, by call id. */
  readonly #waiting = new Map<number, (next: IteratorResult<unknown> | null) => void>();
  readonly #limit: RateLimit;

  constructor(scope: WorkerScope, settings: BucketSettings) {
    this.#scope = scope;
    this.#settings = settings;
    this.#limit = new RateLimit(settings.bytesPerSecond, this.#clock.nowMs(), { burstMs: 0 });
    this.#resources = this.#open();
  }

  async handle(message: ToBucket): Promise<void> {
    const { id } = message;
    if ("next" in message) return this.#waiting.get(id)!(message.next);
    try {
      const result = await this.#call(message);
      const transferList = message.method === "get" ? [(result as ObjectBytes).bytes.buffer] : [];
      this.#scope.postMessage({ id, result }, transferList);
    } catch (error) {
      const fallbackKind = error instanceof UnreadableFramesError ? "unreadable" : "unavailable";
      const kind = error instanceof ObjectStoreError ? error.kind : fallbackKind;
      const { advice, message } = error as ObjectStoreError;
      this.#scope.postMessage({ id, kind, message, advice });
    }
  }

  async #call(
    // deno-lint-ignore no-explicit-any -- the main thread sends arguments that match the method
    { args, id, method }: { id: number; method: BucketMethod; args: any[] },
  ): Promise<unknown> {
    const { crc32c, readFile, store } = await this.#resources;
    const put = (name: string, body: ObjectBody, options?: { isCreateOnly?: boolean }) =>
      store.put(name, this.#throttle(body), options);
    if (method === "put") return await put(args[0], this.#stream<Uint8Array>(id), args[1]);
    if (method === "lifecycleRules") return await store.lifecycleRules?.(args[0]) ?? [];
    if (method === "review") return await store.review?.(args[0]) ?? [];
    if (method === "deleteVersions") return await store.deleteVersions?.(args[0]);
    if (method !== "buildObject") return await Reflect.apply(store[method], store, args);
    if (this.#settings.bytesPerSecond === 0) {
      throw new ObjectStoreError("invalid", "uploads are paused by backup.bytes.per.second=0", {
        advice: "Restart the node with a higher rate, or with -1 for no limit",
      });
    }
    const fingerprint = { lengthBytes: -1, checksum: 0 };
    const plan = { ...args[0], fingerprint, steps: this.#stream(id) };
    await objectBuilderOf({ store: { put }, readFile, crc32c, clock: this.#clock })(plan, args[1])
      .finally(() => this.#scope.postMessage({ id, fingerprint }));
  }

  async #open(): Promise<WorkerResources> {
    const { dataDir, url } = this.#settings;
    const opened = await openShim();
    const crc32c = opened.ok ? opened.shim.crc32c : crc32cByTables;
    const store = url.startsWith("file://")
      ? new DirectoryStore(url.slice("file://".length))
      : await this.#openS3(crc32c);
    const newBuffer = (bytes: number) =>
      opened.ok ? opened.shim.newAlignedBuffer(bytes, DIRECT_BLOCK_BYTES) : new Uint8Array(bytes);
    return { store, crc32c, readFile: directReaderOf(dataDir, newBuffer) };
  }

  /** Imports the S3 client lazily, so that only nodes with an S3 bucket load the AWS library. */
  async #openS3(crc32c: Crc32c): Promise<ObjectStore> {
    const { S3Store } = await import("../../world/real/s3/mod.ts");
    const environment = (name: string) => Deno.env.get(name);
    return new S3Store(this.#settings.url, { clock: this.#clock, crc32c, environment });
  }

  async *#stream<Item>(id: number): AsyncGenerator<Item> {
    for (;;) {
      const next = await new Promise<IteratorResult<unknown> | null>((resolve) => {
        this.#waiting.set(id, resolve);
        this.#scope.postMessage({ id, wantsNext: true });
      });
      this.#waiting.delete(id);
      if (next === null) throw new Error("the request body stream failed");
      if (next.done) return;
      yield next.value as Item;
    }
  }

  async *#throttle(body: ObjectBody): AsyncGenerator<Uint8Array> {
    for await (const chunk of body instanceof Uint8Array ? [body] : body) {
      if (this.#settings.bytesPerSecond > 0) {
        const nowMs = this.#clock.nowMs();
        const waitMs = this.#limit.waitMs(nowMs);
        this.#limit.take(chunk.length, nowMs);
        if (waitMs >= 1) await sleep(this.#clock, waitMs);
      }
      yield chunk;
    }
  }
}

function serveCalls(scope: WorkerScope): void {
  // This thread has its own heap. The listings of a bucket sweep fill it with garbage.
  const collector = new GarbageCollector();
  let worker: BucketWorker;
  scope.onmessage = ({ data }) => {
    if ("method" in data) collector.limitYoung(YOUNG_BYTES_MAX);
    if ("url" in data) worker = new BucketWorker(scope, data);
    else worker.handle(data);
  };
}

lowerPriority();
// Unchecked cast: the project is compiled with the globals of the main thread.
serveCalls(self as unknown as WorkerScope);
