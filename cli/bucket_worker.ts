/**
 * The thread that talks to the bucket. `bucket_thread.ts` is its other end.
 *
 * @module
 */

import { openShim } from "../ffi/shim.ts";
import { crc32cByTables } from "../storage/common/crc32c.ts";
import { type Clock, sleep } from "../world/clock.ts";
import { type ObjectBytes, type ObjectStore, ObjectStoreError } from "../world/object_store.ts";
import { RealClock } from "../world/real/clock.ts";
import { DirectoryStore } from "../world/real/directory_store.ts";
import { S3Store } from "../world/real/s3/mod.ts";
import type { BucketMethod, BucketSettings, FromBucket, ToBucket } from "./bucket_thread.ts";
import { lowerPriority } from "./worker_priority.ts";

/** What the node's thread copies in one turn. */
const PIECE_BYTES = 1024 * 1024;
/** Memory for so many pieces is kept between uploads. */
const SPARE_PIECES_MAX = 4;

/** What a worker has of its own. */
interface WorkerScope {
  onmessage: (event: { data: BucketSettings | ToBucket }) => void;
  postMessage: (message: FromBucket, transfer?: ArrayBufferLike[]) => void;
}

type Piece = { memory: ArrayBuffer; length: number };

class BucketWorker {
  readonly #scope: WorkerScope;
  readonly #clock = new RealClock();
  readonly #store: Promise<ObjectStore>;
  readonly #bytesPerMs: number;
  /** By call: who waits for the next piece of a body. */
  readonly #waiting = new Map<number, (piece: Piece) => void>();
  readonly #spare: ArrayBuffer[] = [];
  /** When the limit allows the next piece. */
  #nextPieceMs = 0;

  constructor(scope: WorkerScope, { bytesPerSecond, url }: BucketSettings) {
    this.#scope = scope;
    this.#bytesPerMs = bytesPerSecond / 1000;
    this.#store = openStore(url, this.#clock);
  }

  async handle(message: ToBucket): Promise<void> {
    const { id } = message;
    if ("memory" in message) return this.#waiting.get(id)!(message);
    try {
      const result = await this.#call(message);
      const moved = message.method === "get" ? [(result as ObjectBytes).bytes.buffer] : [];
      this.#scope.postMessage({ id, result }, moved);
    } catch (error) {
      const kind = error instanceof ObjectStoreError ? error.kind : "unavailable";
      this.#scope.postMessage({ id, kind, message: (error as Error).message });
    }
  }

  async #call(
    { args, id, method }: { id: number; method: BucketMethod; args: any[] },
  ): Promise<unknown> {
    const store = await this.#store;
    if (method === "put") return await store.put(args[0], this.#body(id), args[1]);
    if (method === "lifecycleRules") return await store.lifecycleRules?.(args[0]) ?? [];
    return await Reflect.apply(store[method], store, args);
  }

  async *#body(id: number): AsyncGenerator<Uint8Array> {
    let memory = this.#spare.pop() ?? new ArrayBuffer(PIECE_BYTES);
    try {
      for (let length = PIECE_BYTES; length === PIECE_BYTES;) {
        ({ memory, length } = await new Promise<Piece>((resolve) => {
          this.#waiting.set(id, resolve);
          this.#scope.postMessage({ id, memory }, [memory]);
        }));
        if (length < 0) throw new Error("the body has failed");
        if (this.#bytesPerMs > 0) await this.#keepLimit(length);
        yield new Uint8Array(memory, 0, length);
      }
    } finally {
      this.#waiting.delete(id);
      if (this.#spare.length < SPARE_PIECES_MAX) this.#spare.push(memory);
    }
  }

  async #keepLimit(lengthBytes: number): Promise<void> {
    const nowMs = this.#clock.nowMs();
    const waitMs = Math.max(0, this.#nextPieceMs - nowMs);
    this.#nextPieceMs = nowMs + waitMs + lengthBytes / this.#bytesPerMs;
    await sleep(this.#clock, waitMs);
  }
}

async function openStore(url: string, clock: Clock): Promise<ObjectStore> {
  if (url.startsWith("file://")) return new DirectoryStore(url.slice("file://".length));
  const opened = await openShim();
  const crc32c = opened.ok ? opened.shim.crc32c : crc32cByTables;
  return new S3Store(url, { clock, crc32c, environment: (name) => Deno.env.get(name) });
}

function serveCalls(scope: WorkerScope): void {
  let worker: BucketWorker;
  scope.onmessage = ({ data }) => {
    if ("url" in data) worker = new BucketWorker(scope, data);
    else worker.handle(data);
  };
}

lowerPriority();
serveCalls(self as unknown as WorkerScope);
