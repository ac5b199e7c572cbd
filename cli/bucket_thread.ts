/**
 * A bucket whose work is done in a worker: signatures, checksums, TLS and file calls take no time from clients. The worker
 * also reads the logs and makes the objects. This thread only tells it where the records are.
 *
 * @module
 */

import type { Fingerprint, ObjectBuilder } from "../server/features/backup/mod.ts";
import { UnreadableFramesError } from "../storage/mod.ts";
import {
  type ObjectBody,
  type ObjectStore,
  ObjectStoreError,
  type ObjectStoreErrorKind,
  ShortLivedMap,
} from "../world/mod.ts";
import { workerInSource, type WorkerSource } from "./workers.ts";

/** A call of which the worker says nothing for so long has failed: a mount can hang. Milliseconds. */
const STALLED_MS = 300_000;
/** What this thread copies of a body in one turn. */
const PIECE_BYTES = 1024 * 1024;

/** What the worker must know. */
export interface BucketSettings {
  url: string;
  /** The limit for uploads; 0: none. */
  bytesPerSecond: number;
  /** Where the logs are. */
  dataDir: string;
}

/** A method of the store, or the builder of objects. */
export type BucketMethod = Exclude<keyof ObjectStore, "url"> | "buildObject";

/** A message to the worker, after its settings. `next` answers its own; `null`: the call's stream has failed. */
export type ToBucket =
  | { id: number; method: BucketMethod; args: unknown[] }
  | { id: number; next: IteratorResult<unknown> | null };

/** A message from the worker. `wantsNext`: of the call's stream, which has the pieces of a body or the steps of a plan. */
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

/** A store with a thread. */
export interface OpenBucket extends Required<ObjectStore> {
  readonly buildObject: ObjectBuilder;
  /** Ends the thread. All calls fail, also those that wait. */
  close(): void;
}

/** Opens `s3://…` or `file://…`, as `bucketUrl()` returns them. The thread starts with the first call. */
export function openBucket(
  url: string,
  source: WorkerSource = workerInSource,
  { bytesPerSecond = 0, dataDir = "." } = {},
): OpenBucket {
  const thread = new BucketThread({ url, bytesPerSecond, dataDir }, source);
  const calling = (method: BucketMethod) => <Result>(...args: unknown[]) =>
    thread.call<Result>(method, { args });
  return {
    url,
    put: (name, body, options) =>
      thread.call("put", { args: [name, options], stream: piecesOf(body) }),
    buildObject: ({ fingerprint, steps: stream, ...plan }, target) =>
      thread.call("buildObject", { args: [plan, target], stream, fingerprint }),
    get: calling("get"),
    head: calling("head"),
    list: calling("list"),
    folders: calling("folders"),
    delete: calling("delete"),
    deleteMany: calling("deleteMany"),
    copy: calling("copy"),
    nowMs: calling("nowMs"),
    lifecycleRules: calling("lifecycleRules"),
    review: calling("review"),
    deleteVersions: calling("deleteVersions"),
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
  /** A call holds its result, which may be a page of a list or megabytes of an object. */
  readonly #calls = new ShortLivedMap<number, Call>();
  #worker: Promise<Worker> | null = null;
  #nextId = 0;
  #isClosed = false;

  constructor(settings: BucketSettings, source: WorkerSource) {
    this.#settings = settings;
    this.#source = source;
  }

  async call<Result>(method: BucketMethod, request: Request): Promise<Result> {
    if (this.#isClosed) throw new ObjectStoreError("unavailable", "the bucket is closed");
    const id = this.#nextId++;
    const call: Call = { ...request, ...Promise.withResolvers() };
    this.#calls.set(id, call);
    (this.#worker ??= this.#start()).then(
      (worker) => this.#send(worker, { id, method, args: call.args }),
      (error) => this.#end(`the bucket's thread can't start: ${error.message}`),
    );
    try {
      return await call.promise as Result;
    } finally {
      this.#calls.delete(id);
      clearTimeout(call.timer);
      call.stream?.return(null).catch(() => {}); // it may clean up, but nobody waits for that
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
    for (const [, call] of this.#calls) call.reject(new ObjectStoreError("unavailable", why));
  }

  #send(worker: Worker, message: ToBucket): void {
    worker.postMessage(message);
    const call = this.#calls.get(message.id);
    if (call === undefined) return;
    call.timer = setTimeout(() => {
      const text = `${this.#settings.url} gives no answer for ${STALLED_MS / 1000} s`;
      call.reject(new ObjectStoreError("unavailable", text));
    }, STALLED_MS);
  }

  async #handle(worker: Worker, message: FromBucket): Promise<void> {
    const { id } = message, call = this.#calls.get(id);
    if ("fingerprint" in message) {
      return void Object.assign(call?.fingerprint ?? {}, message.fingerprint);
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

/** Copies, since a message would take the whole buffer of a view. */
async function* piecesOf(body: ObjectBody): AsyncGenerator<Uint8Array> {
  for await (const bytes of body instanceof Uint8Array ? [body] : body) {
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) yield bytes.slice(at, at + PIECE_BYTES);
  }
}
