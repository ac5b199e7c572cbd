/**
 * The worker thread that processes record batches for log compaction. `cleaner_thread.ts` is its
 * client.
 *
 * @module
 */

import { Cleaner } from "../../server/features/compaction/cleaner.ts";
import { lowerPriority } from "./worker_priority.ts";

/** The global scope of a worker. */
interface WorkerScope {
  onmessage: (event: { data: { name: keyof Cleaner; request: { bytes?: Uint8Array } } }) => void;
  postMessage: (reply: unknown, transfer: ArrayBufferLike[]) => void;
}

function serveCalls(scope: WorkerScope): void {
  const cleaner = new Cleaner();
  // An exception terminates the worker and triggers `onerror` on the main thread.
  scope.onmessage = ({ data: { name, request } }) => {
    // Unchecked cast: the main thread sends a request that matches the method name.
    const reply = cleaner[name](request as never);
    const memory = request.bytes?.buffer;
    const transferList = reply && "records" in reply ? [reply.records.bytes.buffer] : [];
    scope.postMessage({ memory, reply }, memory ? [memory, ...transferList] : transferList);
  };
}

lowerPriority();
// Unchecked cast: the project is compiled with the globals of the main thread.
serveCalls(self as unknown as WorkerScope);
