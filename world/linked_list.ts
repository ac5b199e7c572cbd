/**
 * A doubly linked list, for long-lived collections that change with every request.
 *
 * A `Set` would keep removed members alive. It replaces its hash table every few changes, and a
 * discarded table in V8's old generation retains its members until a full collection. This list
 * allocates nothing, and clears the pointers of a removed link.
 *
 * @module
 */

/** A value's place in at most one {@link LinkedList}. Only this module changes the fields. */
export class Link<Value> {
  list: LinkedList<Value> | null = null;
  previous: Link<Value> | null = null;
  next: Link<Value> | null = null;

  constructor(readonly value: Value) {}

  /** Leaves the list, if any. */
  remove(): void {
    const { list, next, previous } = this;
    if (list === null) return;
    if (previous === null) list.first = next;
    else previous.next = next;
    if (next === null) list.last = previous;
    else next.previous = previous;
    list.size--;
    this.list = null;
    this.previous = null;
    this.next = null;
  }
}

/** Links in the order of their last {@link append}. Only this module changes the fields. */
export class LinkedList<Value> {
  first: Link<Value> | null = null;
  last: Link<Value> | null = null;
  size = 0;

  /** Moves the link to the end, from wherever it is. */
  append(link: Link<Value>): void {
    link.remove();
    link.list = this;
    link.previous = this.last;
    if (this.last === null) this.first = link;
    else this.last.next = link;
    this.last = link;
    this.size++;
  }

  /** Returns a copy of the values, so the list may change during a loop over them. */
  toArray(): Value[] {
    const values = new Array<Value>(this.size);
    for (let link = this.first, at = 0; link !== null; link = link.next) values[at++] = link.value;
    return values;
  }
}
