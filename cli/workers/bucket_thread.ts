/**
 * An object store that runs in a worker thread, so that signing, checksums, TLS and file I/O don't
 * delay clients. The worker also reads the logs and builds the objects. The main thread only sends
 * it the locations of the records.
 *
 * @module
 */

import type { Fingerprint, ObjectBuilder } from "../../server/features/backup/mod.ts";
import { UnreadableFramesError } from "../../storage/mod.ts";
import {
  type ObjectBody,
  type ObjectStore,
  ObjectStoreError,
  type ObjectStoreErrorKind,
  ShortLivedMap,
} from "../../world/mod.ts";
import { workerInSource, type WorkerSource } from "./mod.ts";
import { startWorker } from "./start_worker.ts";

/**
 * A call fails if the worker makes no progress on it for this many milliseconds. A network mount
 * can hang.
 */
const STALL_TIMEOUT_MS = 300_000;
/** Maximum number of body bytes that the main thread copies in one event loop turn. */
const CHUNK_BYTES = 1024 * 1024;

/** Configuration of the worker. */
export interface BucketSettings {
  url: string;
  /** Upload rate limit. 0 pauses the uploads of messages. */
  bytesPerSecond: number;
  /** Data directory that contains the logs. */
  dataDir: string;
}

/** An object store method, or the object builder. */
export type BucketMethod = Exclude<keyof ObjectStore, "url"> | "buildObject";

/**
 * A message to the bucket's worker thread, after the initial one with the settings. It either
 * starts a call, or supplies the `next` item of a call's streamed argument, such as an upload's
 * body. `next` is `null` if that stream failed.
 */
export type ToBucket =
  | { id: number; method: BucketMethod; args: unknown[] }
  | { id: number; next: IteratorResult<unknown> | null };

/**
 * A message from the worker. `wantsNext` requests the next item of the call's stream: a body chunk
 * or a plan step.
 */
export type FromBucket =
  | { id: number; wantsNext: true }
  | { id: number; fingerprint: Fingerprint }
  | { id: number; result: unknown }
  | {
    id: number;
    kind: ObjectStoreErrorKind | "unreadable";
    message: string;
    advice?: string | undefined;
  };

/** An object store backed by a worker thread. */
export interface OpenBucket extends Required<ObjectStore> {
  readonly buildObject: ObjectBuilder;
  /** Terminates the worker. Pending and future calls fail. */
  close(): void;
}

/**
 * Opens an `s3://…` or `file://…` URL, as returned by `bucketUrl()`. The worker starts on the first
 * call.
 */
export function openBucket(
  url: string,
  source: WorkerSource = workerInSource,
  { bytesPerSecond = Infinity, dataDir = "." } = {},
): OpenBucket {
  const thread = new BucketThread({ url, bytesPerSecond, dataDir }, source);
  const proxyFor = (method: BucketMethod) => <Result>(...args: unknown[]) =>
    thread.call<Result>(method, { args });
  return {
    url,
    put: (name, body, options) =>
      thread.call("put", { args: [name, options], stream: chunksOf(body) }),
    buildObject: ({ fingerprint, steps: stream, ...plan }, target) =>
      thread.call("buildObject", { args: [plan, target], stream, fingerprint }),
    get: proxyFor("get"),
    head: proxyFor("head"),
    list: proxyFor("list"),
    prefixes: proxyFor("prefixes"),
    delete: proxyFor("delete"),
    deleteMany: proxyFor("deleteMany"),
    copy: proxyFor("copy"),
    nowMs: proxyFor("nowMs"),
    lifecycleRules: proxyFor("lifecycleRules"),
    review: proxyFor("review"),
    deleteVersions: proxyFor("deleteVersions"),
    close: () => thread.close(),
  };
}

interface Request {
  args: unknown[];
  stream?: AsyncGenerator<unknown>;
  fingerprint?: Fingerprint;
}

interface Call extends Request, PromiseWithResolvers<unknown> {
  timer?: ReturnType<typeof setTimeout>;
}

class BucketThread {
  readonly #settings: BucketSettings;
  readonly #source: WorkerSource;
  /**
   * Pending calls. Each references its result, which can be a listing page or megabytes of object
   * data.
   */
  readonly #calls = new ShortLivedMap<number, Call>();
  #worker: Promise<Worker> | null = null;
  #nextId = 0;
  #isClosed = false;

  constructor(settings: BucketSettings, source: WorkerSource) {
    this.#settings = settings;
    this.#source = source;
  }

  async call<Result>(method: BucketMethod, request: Request): Promise<Result> {
    if (this.#isClosed) throw new ObjectStoreError("unavailable", "the bucket client is closed");
    const id = this.#nextId++;
    const call: Call = { ...request, ...Promise.withResolvers() };
    this.#calls.set(id, call);
    (this.#worker ??= this.#start()).then(
      (worker) => this.#send(worker, { id, method, args: call.args }),
      (error) => this.#terminate(`failed to start the bucket worker: ${error.message}`),
    );
    try {
      return await call.promise as Result;
    } finally {
      this.#calls.delete(id);
      clearTimeout(call.timer);
      call.stream?.return(null).catch(() => {}); // lets the stream clean up in the background
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#terminate("the bucket client is closed");
  }

  async #start(): Promise<Worker> {
    const address = await this.#source("bucket");
    const worker = startWorker(address);
    worker.onmessage = ({ data }) => this.#handle(worker, data);
    worker.onerror = (event) => {
      event.preventDefault(); // otherwise the error would terminate the node
      this.#terminate(`the bucket worker failed: ${event.message}`);
    };
    worker.postMessage(this.#settings);
    return worker;
  }

  /** Terminates the worker and fails all pending calls. The next call starts a new worker. */
  #terminate(reason: string): void {
    this.#worker?.then((worker) => worker.terminate(), () => {});
    this.#worker = null;
    for (const [, call] of this.#calls) call.reject(new ObjectStoreError("unavailable", reason));
  }

  #send(worker: Worker, message: ToBucket): void {
    worker.postMessage(message);
    const call = this.#calls.get(message.id);
    if (call === undefined) return;
    call.timer = setTimeout(() => {
      const text = `${this.#settings.url} did not respond within ${STALL_TIMEOUT_MS / 1000} s`;
      call.reject(new ObjectStoreError("unavailable", text));
    }, STALL_TIMEOUT_MS);
  }

  async #handle(worker: Worker, message: FromBucket): Promise<void> {
    const { id } = message;
    const call = this.#calls.get(id);
    if ("fingerprint" in message) {
      Object.assign(call?.fingerprint ?? {}, message.fingerprint);
      return;
    }
    clearTimeout(call?.timer);
    if ("result" in message) return call?.resolve(message.result);
    if ("kind" in message) {
      const { advice, kind, message: text } = message;
      return call?.reject(
        kind === "unreadable"
          ? new UnreadableFramesError(text)
          : new ObjectStoreError(kind, text, { advice }),
      );
    }
    this.#send(worker, { id, next: await call?.stream?.next().catch(call.reject) ?? null });
  }
}

/** Yields copies, because posting a view to a worker would clone its entire underlying buffer. */
async function* chunksOf(body: ObjectBody): AsyncGenerator<Uint8Array> {
  for await (const bytes of body instanceof Uint8Array ? [body] : body) {
    for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield bytes.slice(at, at + CHUNK_BYTES);
  }
}
