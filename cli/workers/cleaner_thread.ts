/**
 * Runs the log cleaner in a worker thread, so that decompression and key lookups don't delay
 * clients.
 *
 * @module
 */

import type { CleanerThread } from "../../server/features/compaction/mod.ts";
import type { WorkerSource } from "./mod.ts";
import { startWorker } from "./start_worker.ts";

/**
 * Starts a worker that handles one call at a time. After an error or `close()`, all calls are
 * rejected.
 */
export function startCleanerThread(source: WorkerSource): CleanerThread {
  let pendingCall: PromiseWithResolvers<unknown> | null = null;
  let failure: Error | null = null;
  /**
   * Buffer that is transferred to the worker and back. Reusing it avoids frequent collections on
   * the main thread.
   */
  let memory = new ArrayBuffer(0);
  const fail = (error: Error) => {
    failure ??= error;
    pendingCall?.reject(failure);
  };
  const workerReady = source("cleaner").then((address) => {
    const worker = startWorker(address);
    worker.onmessage = ({ data }) => {
      memory = data.memory ?? memory;
      pendingCall?.resolve(data.reply);
    };
    worker.onerror = (event) => {
      event.preventDefault(); // otherwise the error would terminate the node
      fail(new Error(`the log cleaner thread failed: ${event.message}`));
    };
    return worker;
  });
  const proxyFor = (name: string) => async <Reply>(request: object) => {
    const worker = await workerReady;
    if (failure !== null) throw failure;
    pendingCall = Promise.withResolvers();
    if ("bytes" in request && request.bytes instanceof Uint8Array) {
      const { length } = request.bytes;
      if (memory.byteLength < length) memory = new ArrayBuffer(2 * length);
      const bytes = new Uint8Array(memory, 0, length);
      bytes.set(request.bytes);
      worker.postMessage({ name, request: { ...request, bytes } }, [memory]);
    } else worker.postMessage({ name, request });
    return await pendingCall.promise as Reply;
  };
  workerReady.catch(fail);
  return {
    begin: proxyFor("begin"),
    index: proxyFor("index"),
    clean: proxyFor("clean"),
    close: () => {
      fail(new Error("the log cleaner thread was stopped"));
      workerReady.then((worker) => worker.terminate(), () => {});
    },
  };
}
