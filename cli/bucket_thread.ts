/**
 * A bucket whose work is done in a worker: signatures, checksums, TLS and file calls take no time from clients. This
 * thread only copies what is sent, a megabyte at a time, into memory that the worker lends it.
 *
 * @module
 */

import {
  type ObjectBody,
  type ObjectStore,
  ObjectStoreError,
  type ObjectStoreErrorKind,
} from "../world/mod.ts";
import { workerInSource, type WorkerSource } from "./workers.ts";

/** A call of which the worker says nothing for so long has failed: a mount can hang. Milliseconds. */
const STALLED_MS = 300_000;

/** What the worker must know. */
export interface BucketSettings {
  url: string;
  /** The limit for uploads; 0: none. */
  bytesPerSecond: number;
}

/** A method of the store. */
export type BucketMethod = Exclude<keyof ObjectStore, "url">;

/** A message to the worker, after its settings. `memory` answers its own; `length` is -1 if the body has failed. */
export type ToBucket =
  | { id: number; method: BucketMethod; args: unknown[] }
  | { id: number; memory: ArrayBuffer; length: number };

/** A message from the worker. `memory` is to be filled with the next bytes of a body; less than all of it is the end. */
export type FromBucket =
  | { id: number; memory: ArrayBuffer }
  | { id: number; result: unknown }
  | { id: number; kind: ObjectStoreErrorKind; message: string };

/** A store with a thread. */
export interface OpenBucket extends Required<ObjectStore> {
  /** Ends the thread. All calls fail, also those that wait. */
  close(): void;
}

/** Opens `s3://…` or `file://…`, as `bucketUrl()` returns them. The thread starts with the first call. */
export function openBucket(
  url: string,
  source: WorkerSource = workerInSource,
  { bytesPerSecond = 0 } = {},
): OpenBucket {
  const thread = new BucketThread({ url, bytesPerSecond }, source);
  const calling = (method: BucketMethod) => (...args: unknown[]) => thread.call(method, { args });
  return {
    url,
    put: (name, body, options) => thread.call("put", { args: [name, options], body }),
    get: calling("get"),
    head: calling("head"),
    list: calling("list"),
    folders: calling("folders"),
    delete: calling("delete"),
    copy: calling("copy"),
    nowMs: calling("nowMs"),
    lifecycleRules: calling("lifecycleRules"),
    close: () => thread.close(),
  };
}

interface Call extends PromiseWithResolvers<unknown> {
  body: BodyReader | null;
  timer?: ReturnType<typeof setTimeout>;
}

class BucketThread {
  readonly #settings: BucketSettings;
  readonly #source: WorkerSource;
  readonly #calls = new Map<number, Call>();
  #worker: Promise<Worker> | null = null;
  #nextId = 0;
  #isClosed = false;

  constructor(settings: BucketSettings, source: WorkerSource) {
    this.#settings = settings;
    this.#source = source;
  }

  async call(
    method: BucketMethod,
    { args, body }: { args: unknown[]; body?: ObjectBody },
  ): Promise<any> {
    if (this.#isClosed) throw new ObjectStoreError("unavailable", "the bucket is closed");
    const id = this.#nextId++;
    const call: Call = { ...Promise.withResolvers(), body: body ? new BodyReader(body) : null };
    this.#calls.set(id, call);
    (this.#worker ??= this.#start()).then(
      (worker) => this.#send(worker, { id, method, args }),
      (error) => this.#end(`the bucket's thread can't start: ${error.message}`),
    );
    try {
      return await call.promise;
    } finally {
      this.#calls.delete(id);
      clearTimeout(call.timer);
      call.body?.close();
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#end("the bucket is closed");
  }

  async #start(): Promise<Worker> {
    const address = await this.#source("bucket");
    const worker = new Worker(address, { type: "module" });
    worker.onmessage = ({ data }) => this.#handle(worker, data);
    worker.onerror = (event) => {
      event.preventDefault(); // otherwise it would end the node
      this.#end(`the bucket's thread has failed: ${event.message}`);
    };
    worker.postMessage(this.#settings);
    return worker;
  }

  /** The next call starts another worker. */
  #end(why: string): void {
    this.#worker?.then((worker) => worker.terminate(), () => {});
    this.#worker = null;
    for (const call of this.#calls.values()) call.reject(new ObjectStoreError("unavailable", why));
  }

  #send(worker: Worker, message: ToBucket): void {
    worker.postMessage(message, "memory" in message ? [message.memory] : []);
    const call = this.#calls.get(message.id);
    if (call === undefined) return;
    call.timer = setTimeout(() => {
      const text = `${this.#settings.url} gives no answer for ${STALLED_MS / 1000} s`;
      call.reject(new ObjectStoreError("unavailable", text));
    }, STALLED_MS);
  }

  async #handle(worker: Worker, message: FromBucket): Promise<void> {
    const call = this.#calls.get(message.id);
    clearTimeout(call?.timer);
    if ("result" in message) return call?.resolve(message.result);
    if ("kind" in message) return call?.reject(new ObjectStoreError(message.kind, message.message));
    const length = await call?.body?.fill(new Uint8Array(message.memory)).catch(call.reject);
    this.#send(worker, { ...message, length: length ?? -1 });
  }
}

/** Takes the bytes of a body in amounts of the reader's choice. */
class BodyReader {
  readonly #pieces: Iterator<Uint8Array> | AsyncIterator<Uint8Array>;
  #rest: Uint8Array = new Uint8Array(0);

  constructor(body: ObjectBody) {
    this.#pieces = body instanceof Uint8Array ? [body].values() : body[Symbol.asyncIterator]();
  }

  /** Returns how many bytes it has written: fewer than fit only at the end. */
  async fill(target: Uint8Array): Promise<number> {
    for (let length = 0;;) {
      const taken = this.#rest.subarray(0, target.length - length);
      target.set(taken, length);
      this.#rest = this.#rest.subarray(taken.length);
      if ((length += taken.length) === target.length) return length;
      const { done, value } = await this.#pieces.next();
      if (done) return length;
      this.#rest = value;
    }
  }

  /** Lets a generator clean up. Nobody waits for its errors. */
  close(): void {
    Promise.resolve(this.#pieces.return?.()).catch(() => {});
  }
}
