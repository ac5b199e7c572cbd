/**
 * A row of the comparison table: a workload, the servers that run it alternately, and its goals.
 * The rows are in `rows/`.
 *
 * @module
 */

import { residentBytesOf } from "../../tests/process_usage.ts";
import type { Java } from "./java.ts";
import { processorUs, type Server } from "./wire/server.ts";

/** Default message size, in bytes. */
export const MESSAGE_BYTES = 726;
/** Name of the memory value that {@link metered} records. */
export const MEMORY = "peak memory per process, MiB";

const MIB = 1024 * 1024;
const MEMORY_EVERY_MS = 100;
/** Number of messages in the first turn, before the rate is known. */
const FIRST_COUNT = 2000;
/**
 * Maximum growth factor of the message count between turns, because early rate estimates are rough.
 */
const COUNT_GROWTH_MAX = 10;

/** The ratio of two values, computed per round. */
export interface Ratio {
  readonly of: string;
  readonly by: string;
  /** The server that provides the denominator. Default: the server of the numerator. */
  readonly at?: string;
}

/** A bound on the median of this version. */
export type Goal = readonly [sign: "≥" | "≤", bound: number];

/** The number and the duration of a row's turns. */
export interface Timing {
  readonly rounds: number;
  /** Approximate duration of each load. */
  readonly seconds: number;
  /** Each server multiplies this time by its `warmUpFactor`. */
  readonly warmUpSeconds: number;
}

/** A workload. Values are identified by the names under which it records them. */
export interface Row {
  readonly title: string;
  /** Servers to measure in addition to `walrus` and `other`. */
  readonly peers?: readonly string[];
  /** Number of nodes of Walrus and of Kafka. Default: 1. */
  readonly nodes?: number;
  /** Whether Walrus and Kafka require TLS. */
  readonly hasTls?: boolean;
  /** A modeled disk, as in `--disk`. Each server gets a volume of its own. */
  readonly disk?: string;
  /** Source file of the program in {@link Turn.java}. */
  readonly java?: URL;
  /** Whether the program runs a second time, in {@link Turn.secondJava}. */
  readonly hasSecondJava?: boolean;
  /** Whether CPU 0 is reserved for the Java clients. */
  readonly isPinned?: boolean;
  /** Replaces the defaults of `--rounds`, `--seconds` and `--warm-up`. */
  readonly timing?: Timing;
  /** Values to divide by those of each peer. The ratios have names such as `messages/s ÷ kafka`. */
  readonly compared?: readonly string[];
  /** Additional ratios, by name. */
  readonly ratios?: Readonly<Record<string, Ratio>>;
  /** Goals, keyed by the name of a value or ratio. */
  readonly goals?: Readonly<Record<string, Goal>>;
  /** Called once for each server. */
  prepare?(turn: Turn): Promise<void>;
  load(turn: Turn): Promise<void>;
  /** Called with the last turn of each server, to record values that cover all rounds. */
  finish?(turn: Turn): Promise<void>;
}

/** One measurement of one server within a round. */
export interface Turn {
  readonly name: string;
  readonly server: Server;
  /** The round number, starting at 1. The warm-up is round 0. */
  readonly round: number;
  /** Approximate duration of each load. */
  readonly seconds: number;
  /** The directory that contains the data of this server. */
  readonly dir: string;
  /**
   * The row's disk budget per second of load, for all replicas. Only the rows of `everyday.ts`
   * apply it.
   */
  readonly diskBytesPerSecondMax: number;
  /** Syncs the disk, and waits until all servers are idle. */
  untilQuiet(): Promise<void>;
  readonly java: Java;
  /** For clients that must not share the garbage collections of the first process. */
  readonly secondJava: Java;
  /** Message counts for this server, which persist across its turns. */
  readonly counts: Counts;
  /** Records a value for this round. */
  keep(name: string, value: number): void;
}

/**
 * Estimates how many messages fill a turn, from the previous turn's rate. Used by loads with a
 * fixed message count.
 */
export class Counts {
  readonly #counts: Map<string, number> = new Map();

  constructor(readonly seconds: number) {}

  of(load: string): number {
    return this.#counts.get(load) ?? FIRST_COUNT;
  }

  note(load: string, perSecond: number): void {
    const count = Math.min(Math.ceil(perSecond * this.seconds), COUNT_GROWTH_MAX * this.of(load));
    this.#counts.set(load, Math.max(count, FIRST_COUNT));
  }
}

/** Returns the name of a value in a row that has several loads. */
export function named(load: string, value: string): string {
  return load === "" ? value : `${load}: ${value}`;
}

/**
 * Runs `work`. Returns its result, the CPU time of the server's processes, and their highest peak
 * memory.
 */
export async function metered<T>(
  { server }: Turn,
  work: () => Promise<T>,
): Promise<{ result: T; us: number; mib: number }> {
  let mib = 0;
  const look = () => {
    try {
      mib = Math.max(mib, ...server.pids.map((pid) => residentBytesOf(pid) / MIB));
    } catch {
      // The server has exited. `work` will fail with a more specific error.
    }
  };
  const beforeUs = processorUs(server);
  const timer = setInterval(look, MEMORY_EVERY_MS);
  const result = await work().finally(() => clearInterval(timer));
  look();
  return { result, us: processorUs(server) - beforeUs, mib };
}
