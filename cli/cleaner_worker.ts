/**
 * The thread that does the work of compaction on bytes. `cleaner_thread.ts` is its other end.
 *
 * @module
 */

import { Cleaner } from "../server/features/compaction/cleaner.ts";
import { lowerPriority } from "./worker_priority.ts";

/** What a worker has of its own. */
interface WorkerScope {
  onmessage: (event: { data: { name: keyof Cleaner; request: { bytes?: Uint8Array } } }) => void;
  postMessage: (reply: unknown, transfer: ArrayBufferLike[]) => void;
}

function serveCalls(scope: WorkerScope): void {
  const cleaner = new Cleaner();
  // An error ends the worker, and its owner hears of that.
  scope.onmessage = ({ data: { name, request } }) => {
    // Unchecked cast: the other thread sends the request that belongs to the name.
    const reply = cleaner[name](request as never);
    const memory = request.bytes?.buffer;
    const moved = reply && "records" in reply ? [reply.records.bytes.buffer] : [];
    scope.postMessage({ memory, reply }, memory ? [memory, ...moved] : moved);
  };
}

lowerPriority();
// Unchecked cast: the project is compiled with the globals of the main thread.
serveCalls(self as unknown as WorkerScope);
