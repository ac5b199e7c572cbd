/**
 * Runs the cleaner of compaction in a worker, so that clients don't wait while it unpacks batches and looks up keys.
 *
 * @module
 */

import type { CleanerThread } from "../server/compaction/mod.ts";

/** Returns the address of the worker's program. */
export type WorkerSource = () => Promise<string>;

/** Where the program runs from its source. The executable has the worker as a text. */
export function workerInSource(): Promise<string> {
  return Promise.resolve(new URL("./cleaner_worker.ts", import.meta.url).href);
}

/** Starts a worker. It takes one call at a time. After an error, or `close()`, all calls are rejected. */
export function startCleanerThread(source: WorkerSource): CleanerThread {
  let waiting: PromiseWithResolvers<any> | null = null;
  let failure: Error | null = null;
  const fail = (error: Error) => {
    failure ??= error;
    waiting?.reject(failure);
  };
  const started = source().then((address) => {
    const worker = new Worker(address, { type: "module" });
    worker.onmessage = ({ data }) => waiting?.resolve(data);
    worker.onerror = (event) => {
      event.preventDefault(); // otherwise it would end the node
      fail(new Error(`the thread of compaction has failed: ${event.message}`));
    };
    return worker;
  });
  const calling = (name: string) => async (request: object) => {
    const worker = await started;
    if (failure !== null) throw failure;
    waiting = Promise.withResolvers();
    const moved = "bytes" in request ? [(request.bytes as Uint8Array<ArrayBuffer>).buffer] : [];
    worker.postMessage({ name, request }, moved);
    return await waiting.promise;
  };
  started.catch(fail);
  return {
    begin: calling("begin"),
    note: calling("note"),
    clean: calling("clean"),
    close: () => {
      fail(new Error("the thread of compaction was ended"));
      started.then((worker) => worker.terminate(), () => {});
    },
  };
}
