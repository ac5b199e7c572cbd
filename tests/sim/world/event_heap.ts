/**
 * A binary heap of events, ordered by time and then by insertion.
 *
 * @module
 */

/** The sort key of an event. */
export interface TimedEvent {
  readonly atMs: number;
  /** Increases with each event. */
  readonly order: number;
}

/** Adds an event to the heap. */
export function pushEvent<E extends TimedEvent>(heap: E[], event: E): void {
  let at = heap.length;
  heap.push(event);
  while (at > 0) {
    const parent = (at - 1) >> 1;
    if (!isBefore(event, heap[parent]!)) break;
    heap[at] = heap[parent]!;
    at = parent;
  }
  heap[at] = event;
}

/** Removes and returns the first event, or `undefined` if the heap is empty. */
export function popEvent<E extends TimedEvent>(heap: E[]): E | undefined {
  const top = heap[0];
  const last = heap.pop();
  if (top === undefined || last === undefined || heap.length === 0) return top;
  let at = 0;
  while (true) {
    let child = 2 * at + 1;
    if (child >= heap.length) break;
    if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++;
    if (!isBefore(heap[child]!, last)) break;
    heap[at] = heap[child]!;
    at = child;
  }
  heap[at] = last;
  return top;
}

function isBefore(a: TimedEvent, b: TimedEvent): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}
