/**
 * `deno task benchmarks single-appends [--seconds N]`: measures the CPU time per append, without sockets, when
 * thousands of partitions receive one message each. It compares the log store with a minimal prototype, which handles
 * `PUT` requests in one loop and stores partition state in numeric arrays instead of objects.
 *
 * The prototype writes to a file without syncing, and cannot read, trim or recover.
 *
 * @module
 */

import { parseArgs } from "node:util";
import { crc32 } from "node:zlib";
import { Workbench } from "../storage/mod.ts";
import { batchOf } from "../../storage/mod.ts";
import { print } from "../../world/real/mod.ts";
import { cpuTimeUsOf } from "../../tests/process_usage.ts";

const { values } = parseArgs({
  args: Deno.args,
  options: {
    seconds: { type: "string", default: "4" },
    dir: { type: "string", default: ".cache/bench" },
  },
});
const FOR_MS = 1000 * Number(values.seconds);
const WARM_UP_MS = 2000;
/** Number of requests in flight. */
const IN_FLIGHT = 4096;
const PAYLOAD_BYTES = 100;
/** A partition's records are copied from the journal to a contiguous range once they reach this size, in bytes. */
const MOVED_BYTES = 13_000;
const RECORD_HEADER_BYTES = 32;
const JOURNAL_BYTES = 64 * 1024 * 1024;

/** Looks up partitions by the bytes of their names, without creating strings. */
class NameTable {
  readonly #names: readonly Uint8Array[];
  readonly #slots = new Int32Array(1 << 16).fill(-1);

  constructor(names: readonly Uint8Array[]) {
    this.#names = names;
    for (const [partition, name] of names.entries()) {
      this.#slots[this.#slotOf(name, 0, name.length)] = partition;
    }
  }

  /** Returns the partition's number, or −1 if the name is unknown. */
  find(bytes: Uint8Array, start: number, end: number): number {
    return this.#slots[this.#slotOf(bytes, start, end)]!;
  }

  /** Returns the name's slot, or the free slot in which it would be inserted. */
  #slotOf(bytes: Uint8Array, start: number, end: number): number {
    let hash = 0x811c9dc5; // FNV-1a
    for (let at = start; at < end; at++) hash = Math.imul(hash ^ bytes[at]!, 0x01000193);
    const mask = this.#slots.length - 1;
    let slot = (hash ^ hash >>> 16) & mask;
    while (this.#slots[slot]! >= 0 && !this.#isAt(slot, bytes, start, end)) slot = slot + 1 & mask;
    return slot;
  }

  #isAt(slot: number, bytes: Uint8Array, start: number, end: number): boolean {
    const name = this.#names[this.#slots[slot]!]!;
    if (name.length !== end - start) return false;
    for (let i = 0; i < name.length; i++) if (name[i] !== bytes[start + i]) return false;
    return true;
  }
}

/** Appends to many partitions. Each array has one element per partition. */
class FlatAppends {
  appended = 0;
  readonly #names: NameTable;
  readonly #file: Deno.FsFile;
  readonly #journal = new Uint8Array(JOURNAL_BYTES);
  readonly #view = new DataView(this.#journal.buffer);
  #end = 0;
  readonly #moved = new Uint8Array(2 * MOVED_BYTES);
  readonly #offsets: Float64Array;
  readonly #committed: Float64Array;
  /** Journal position of the partition's last record, and the number of payload bytes that are only in the journal. */
  readonly #last: Int32Array;
  readonly #unmovedBytes: Int32Array;
  /** The partitions that were appended to in this event loop turn. */
  readonly #touched = new Int32Array(IN_FLIGHT);

  constructor(names: readonly Uint8Array[], file: Deno.FsFile) {
    this.#names = new NameTable(names);
    this.#file = file;
    this.#offsets = new Float64Array(names.length);
    this.#committed = new Float64Array(names.length);
    this.#last = new Int32Array(names.length).fill(-1);
    this.#unmovedBytes = new Int32Array(names.length);
  }

  /** Appends the messages of these requests, and writes them with one call. */
  turn(requests: Uint8Array): void {
    const start = this.#end;
    let count = 0;
    for (let at = 0; at < requests.length;) {
      const end = at + 4 + (requests[at]! | requests[at + 1]! << 8 | requests[at + 2]! << 16);
      const nameStart = at + 8; // after the length and `PUT `
      let nameEnd = nameStart;
      while (requests[nameEnd] !== 0x20) nameEnd++;
      const partition = this.#names.find(requests, nameStart, nameEnd);
      if (partition < 0) throw new Error("unknown partition in a request");
      this.#append(partition, requests, nameEnd + 1, end);
      this.#touched[count++] = partition;
      at = end;
    }
    this.#write(this.#journal.subarray(start, this.#end));
    for (let i = 0; i < count; i++) this.#acknowledge(this.#touched[i]!);
    this.appended += count;
    if (this.#end > JOURNAL_BYTES - 1024 * 1024) this.#restart();
  }

  #append(partition: number, bytes: Uint8Array, start: number, end: number): void {
    const at = this.#end;
    this.#view.setUint32(at, partition, true);
    this.#view.setUint32(at + 4, end - start, true);
    this.#view.setFloat64(at + 8, this.#offsets[partition]!++, true);
    this.#view.setInt32(at + 16, this.#last[partition]!, true);
    const payload = at + RECORD_HEADER_BYTES;
    for (let i = 0; i < end - start; i++) this.#journal[payload + i] = bytes[start + i]!;
    this.#last[partition] = at;
    this.#unmovedBytes[partition]! += end - start;
    this.#end = payload + (end - start + 7 & ~7);
  }

  #acknowledge(partition: number): void {
    this.#committed[partition] = this.#offsets[partition]!;
    if (this.#unmovedBytes[partition]! >= MOVED_BYTES) this.#move(partition);
  }

  /** Copies a partition's records from the journal to a contiguous range, in reverse order. */
  #move(partition: number): void {
    let end = 0;
    for (let at = this.#last[partition]!; at >= 0; at = this.#view.getInt32(at + 16, true)) {
      const payload = at + RECORD_HEADER_BYTES;
      const length = this.#view.getUint32(at + 4, true);
      this.#moved.set(this.#journal.subarray(payload, payload + length), end);
      end += length;
    }
    this.#write(this.#moved.subarray(0, end));
    this.#last[partition] = -1;
    this.#unmovedBytes[partition] = 0;
  }

  #write(bytes: Uint8Array): void {
    crc32(bytes);
    this.#file.writeSync(bytes);
  }

  /** Rewinds to the start of the journal and of the file, which discards the existing records. */
  #restart(): void {
    this.#end = 0;
    this.#last.fill(-1);
    this.#unmovedBytes.fill(0);
    this.#file.seekSync(0, Deno.SeekMode.Start);
  }
}

/** Builds one window of in-flight `PUT` requests, round-robin over the partitions. */
function requestsTo(names: readonly Uint8Array[], first: number): Uint8Array {
  const encoder = new TextEncoder();
  const parts: Uint8Array[] = [];
  for (let i = 0; i < IN_FLIGHT; i++) {
    const name = names[(first + i) % names.length]!;
    const length = 4 + name.length + 1 + PAYLOAD_BYTES;
    parts.push(Uint8Array.of(length, length >> 8, 0, 0), encoder.encode("PUT "), name);
    parts.push(encoder.encode(" "), new Uint8Array(PAYLOAD_BYTES).fill(0x61));
  }
  return new Uint8Array(parts.flatMap((part) => [...part]));
}

/** Prints the CPU time per message, as counted by `appended`. */
async function measure(what: string, appended: () => number): Promise<void> {
  await sleep(WARM_UP_MS);
  const before = { count: appended(), processorUs: cpuTimeUsOf(Deno.pid) };
  await sleep(FOR_MS);
  const processorUs = cpuTimeUsOf(Deno.pid) - before.processorUs;
  print(
    `${what.padEnd(40)} ${(processorUs / (appended() - before.count)).toFixed(2)} µs per message`,
  );
}

const sleep = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

async function measureFlat(partitions: number): Promise<void> {
  const names = Array.from(
    { length: partitions },
    (_, i) => new TextEncoder().encode(`many/${i}`),
  );
  const path = await Deno.makeTempFile({ dir: values.dir });
  using file = await Deno.open(path, { write: true });
  const appends = new FlatAppends(names, file);
  const inputs = Array.from({ length: 64 }, (_, i) => requestsTo(names, i * IN_FLIGHT));
  let turns = 0;
  const timer = setInterval(() => {
    for (let i = 0; i < 8; i++) appends.turn(inputs[turns++ % inputs.length]!);
  }, 0);
  await measure(`flat arrays, ${partitions} partitions`, () => appends.appended);
  clearInterval(timer);
  await Deno.remove(path);
}

/** Appends to the logs round-robin. Each completed append starts another one. */
async function measureStore(partitions: number): Promise<void> {
  const options = { directory: values.dir, seconds: 0, disableUring: false, gigabytes: 0 };
  const bench = await Workbench.open(options, "each");
  const logs = Array.from({ length: partitions }, (_, i) => bench.store.create(`many/${i}`));
  const message = batchOf(new Uint8Array(PAYLOAD_BYTES).fill(0x61));
  let appended = 0, due = 0, next = 0, isOver = false;
  const appendDue = () => {
    for (; due > 0 && !isOver; due--) logs[next++ % partitions]!.appendFor(waiter, message);
  };
  const waiter = {
    resolve: () => {
      appended++;
      if (due++ === 0) queueMicrotask(appendDue);
    },
    reject: (error: Error) => {
      throw error;
    },
  };
  due = Math.min(IN_FLIGHT, partitions);
  appendDue();
  await measure(`log store with fsync, ${partitions} logs`, () => appended);
  isOver = true;
  await bench.remove();
}

await Deno.mkdir(values.dir, { recursive: true });
for (const partitions of [IN_FLIGHT, 10_000]) {
  await measureFlat(partitions);
  await measureStore(partitions);
}
