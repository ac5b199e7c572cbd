/**
 * Runs the cleaner of compaction in a worker, so that clients don't wait while it unpacks batches and looks up keys.
 *
 * @module
 */

import type { CleanerThread } from "../server/features/compaction/mod.ts";
import type { WorkerSource } from "./workers.ts";

/** Starts a worker. It takes one call at a time. After an error, or `close()`, all calls are rejected. */
export function startCleanerThread(source: WorkerSource): CleanerThread {
  let waiting: PromiseWithResolvers<unknown> | null = null;
  let failure: Error | null = null;
  /** Goes to the worker and back. New memory for each call would make the node's thread collect garbage all the time. */
  let memory = new ArrayBuffer(0);
  const fail = (error: Error) => {
    failure ??= error;
    waiting?.reject(failure);
  };
  const started = source("cleaner").then((address) => {
    const worker = new Worker(address, { type: "module" });
    worker.onmessage = ({ data }) => {
      memory = data.memory ?? memory;
      waiting?.resolve(data.reply);
    };
    worker.onerror = (event) => {
      event.preventDefault(); // otherwise it would end the node
      fail(new Error(`the thread of compaction has failed: ${event.message}`));
    };
    return worker;
  });
  const calling = (name: string) => async <Reply>(request: object) => {
    const worker = await started;
    if (failure !== null) throw failure;
    waiting = Promise.withResolvers();
    if ("bytes" in request && request.bytes instanceof Uint8Array) {
      const { length } = request.bytes;
      if (memory.byteLength < length) memory = new ArrayBuffer(2 * length);
      const bytes = new Uint8Array(memory, 0, length);
      bytes.set(request.bytes);
      worker.postMessage({ name, request: { ...request, bytes } }, [memory]);
    } else worker.postMessage({ name, request });
    return await waiting.promise as Reply;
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
