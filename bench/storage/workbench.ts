/**
 * A log store in a temporary directory, with a load that keeps many appends in flight.
 *
 * @module
 */

import { RealClock, RealRandom } from "../../world/real/mod.ts";
import { openDisk, type RealDisk } from "../../storage/disk/mod.ts";
import { type FsyncPolicy, type Log, type LogStore, openLogStore } from "../../storage/mod.ts";
import { type RecordBatch, RecordBatchBuilder } from "../../storage/common/mod.ts";
import type { StorageLimits } from "../../storage/layout/mod.ts";

/** Options of a measurement. */
export interface WorkbenchOptions {
  /** Parent of the temporary directories. */
  directory: string;
  /** Maximum duration of a row. */
  seconds: number;
  disableUring: boolean;
  /** Data size for the sustained rows and the large reopen row. */
  gigabytes: number;
  /** Overrides of the default limits. */
  limits?: Partial<StorageLimits>;
}

/** The result of a row. */
export interface Measured {
  row: string;
  entries: number;
  payloadBytes: number;
  seconds: number;
  /** Per-operation latencies in milliseconds, or 0 if not measured. */
  p50Ms: number;
  p99Ms: number;
  p999Ms: number;
  /** The highest p99.9 of any one-gigabyte window, or 0 if not measured. */
  worstP999Ms: number;
  /** File bytes per payload byte. */
  diskPerByte: number;
  note: string;
}

/** Number of pregenerated batches, which keeps their creation out of the measurement. */
const BATCHES = 64;
/** Sampling interval for latencies, in operations. */
const SAMPLE_EVERY = 16;
/** Window size in payload bytes. Long rows report their worst window. */
const WINDOW_BYTES = 1e9;

/** Owns one log store, and runs loads against it. */
export class Workbench {
  readonly options: WorkbenchOptions;
  readonly directory: string;
  store!: LogStore;
  #disk!: RealDisk;
  readonly #durability: FsyncPolicy;

  private constructor(options: WorkbenchOptions, directory: string, durability: FsyncPolicy) {
    this.options = options;
    this.directory = directory;
    this.#durability = durability;
  }

  static async open(options: WorkbenchOptions, durability: FsyncPolicy): Promise<Workbench> {
    await Deno.mkdir(options.directory, { recursive: true });
    const directory = await Deno.makeTempDir({ dir: options.directory });
    const bench = new Workbench(options, directory, durability);
    await bench.openStore();
    return bench;
  }

  /** Returns the elapsed time, in milliseconds. */
  async openStore(): Promise<number> {
    const startMs = performance.now();
    const { disableUring, limits = {} } = this.options;
    this.#disk = await openDisk({ directory: this.directory, disableUring });
    const world = { disk: this.#disk, clock: new RealClock(), random: new RealRandom() };
    this.store = await openLogStore(
      { ...world, crc: this.#disk.crc32c },
      { durability: this.#durability, limits },
    );
    return performance.now() - startMs;
  }

  async closeStore(): Promise<void> {
    await this.store.close();
    await this.#disk.close();
  }

  async remove(): Promise<void> {
    await this.closeStore();
    await Deno.remove(this.directory, { recursive: true });
  }

  logs(count: number): Log[] {
    return Array.from({ length: count }, (_, index) => {
      const name = `log ${index}`;
      return this.store.get(name) ?? this.store.create(name);
    });
  }

  /**
   * Generates batches of `perBatch` random entries, each of `sizeBytes` or, by default, 500 to 1024
   * bytes.
   */
  batches(perBatch: number, sizeBytes?: number): RecordBatch[] {
    return Array.from({ length: BATCHES }, (_, index) => {
      const builder = new RecordBatchBuilder();
      for (let at = 0; at < perBatch; at++) {
        const size = sizeBytes ?? 500 + (index * 7919 + at * 104729) % 525;
        const payload = new Uint8Array(size);
        for (let from = 0; from < size; from += 65536) {
          crypto.getRandomValues(payload.subarray(from, Math.min(size, from + 65536)));
        }
        builder.add(payload);
      }
      return builder.copy();
    });
  }

  /**
   * Keeps `inFlight` appends outstanding, round-robin over all logs, until the time limit or
   * `bytesMax` is reached.
   */
  async append(
    row: string,
    work: {
      logs: Log[];
      inFlight: number;
      batches: RecordBatch[];
      bytesMax?: number;
      note?: string;
      /** Awaited before each append. */
      untilArrival?: () => Promise<void>;
    },
  ): Promise<Measured> {
    const { logs, inFlight, batches, bytesMax = Infinity, untilArrival } = work;
    const samples: number[] = [];
    /** The index in `samples` at which each window ends. */
    const windowEnds: number[] = [];
    let entries = 0;
    let payloadBytes = 0;
    let isOver = false;
    const timer = bytesMax === Infinity
      ? setTimeout(() => isOver = true, this.options.seconds * 1000)
      : undefined;
    const startMs = performance.now();
    await Promise.all(Array.from({ length: inFlight }, async (_, client) => {
      for (let turn = client; !isOver; turn += inFlight) {
        if (untilArrival) await untilArrival();
        const batch = batches[turn % BATCHES]!;
        const isTimed = entries % SAMPLE_EVERY === 0;
        const fromMs = isTimed ? performance.now() : 0;
        await logs[turn % logs.length]!.append(batch);
        if (isTimed) samples.push(performance.now() - fromMs);
        entries += batch.count;
        payloadBytes += batch.bytes.length - 4 * batch.count;
        if (payloadBytes >= (windowEnds.length + 1) * WINDOW_BYTES) {
          windowEnds.push(samples.length);
        }
        if (payloadBytes >= bytesMax) isOver = true;
      }
    }));
    const seconds = (performance.now() - startMs) / 1000;
    clearTimeout(timer);
    const { fileBytes } = this.store.stats;
    const diskPerByte = fileBytes / payloadBytes;
    const { note = "" } = work;
    const worstP999Ms = worstWindow(samples, windowEnds);
    const latencies = { ...quantiles(samples), worstP999Ms };
    return { row, entries, payloadBytes, seconds, diskPerByte, note, ...latencies };
  }
}

/**
 * Returns the highest p99.9 of all windows, or 0 if there is only one. The last window includes the
 * remainder.
 */
function worstWindow(samples: number[], ends: readonly number[]): number {
  if (ends.length < 2) return 0;
  let worst = 0;
  for (let index = 0, from = 0; index < ends.length; index++) {
    const end = index === ends.length - 1 ? samples.length : ends[index]!;
    worst = Math.max(worst, quantiles(samples.slice(from, end)).p999Ms);
    from = end;
  }
  return worst;
}

/** Returns latency quantiles, in milliseconds. */
export function quantiles(
  samples: number[],
): { p50Ms: number; p99Ms: number; p999Ms: number } {
  const sorted = Float64Array.from(samples).sort();
  const at = (share: number) => sorted[Math.floor(share * (sorted.length - 1))] ?? 0;
  return { p50Ms: at(0.5), p99Ms: at(0.99), p999Ms: at(0.999) };
}
