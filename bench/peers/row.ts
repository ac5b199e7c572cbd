/**
 * A row of the comparison: one load, the servers that get it in turns, and its goals. `rows/` has them.
 *
 * @module
 */

import { residentBytesOf } from "../../tests/process_usage.ts";
import type { Java } from "./java.ts";
import type { Dialect } from "./wire/dialect.ts";
import { type LoadPlan, runLoad } from "./wire/load.ts";
import { processorUs, type Server } from "./wire/server.ts";
import type { Tools } from "./wire/servers.ts";

/** The size of a message, unless a row says otherwise. */
export const MESSAGE_BYTES = 726;
/** The name of the value that {@link metered} keeps. */
export const MEMORY = "memory of a process, MiB";

const MIB = 1024 * 1024;
const MEMORY_EVERY_MS = 100;
/** Load before a measurement, which doesn't count, as a share of its length. */
const SETTLE_SHARE = 0.15;
/** Messages of a first turn, before the rate is known. */
const FIRST_COUNT = 2000;
/** A first rate is rough: a turn has at most so many times the messages of the one before. */
const COUNT_GROWTH_MAX = 10;

/** A value divided by another one, in each round. */
export interface Ratio {
  readonly of: string;
  readonly by: string;
  /** The server whose value is below the line. Left out: the same as above it. */
  readonly at?: string;
}

/** What the median of this version should be. */
export type Goal = readonly [sign: "≥" | "≤", bound: number];

/** One load. Values have the names under which it keeps them. */
export interface Row {
  readonly title: string;
  /** Who is measured beside `walrus` and `other`. */
  readonly peers?: readonly string[];
  /** Nodes of each version. Default: one. */
  readonly nodes?: number;
  /** The name of a metric. A version that lacks it is too old for this row. */
  readonly feature?: string;
  /** The program that becomes {@link Turn.java}. */
  readonly java?: URL;
  /** Whether processor 0 is kept free for the load generator. */
  readonly isPinned?: boolean;
  /** Values that are divided by those of each peer. Such a ratio is named like `messages/s ÷ kafka`. */
  readonly compared?: readonly string[];
  /** More ratios, by their names. */
  readonly ratios?: Readonly<Record<string, Ratio>>;
  /** By the name of a value or ratio. */
  readonly goals?: Readonly<Record<string, Goal>>;
  /** Called once for each server. */
  prepare?(turn: Turn): Promise<void>;
  load(turn: Turn): Promise<void>;
}

/** One server's turn in a round. */
export interface Turn {
  readonly name: string;
  readonly server: Server;
  /** The server's own protocol for single appends. */
  readonly dialect: Dialect;
  /** From 1. The warm-up has 0. */
  readonly round: number;
  /** About how long each load should take. */
  readonly seconds: number;
  readonly tools: Tools;
  readonly java: Java;
  /** They belong to this server, and last for all its turns. */
  readonly counts: Counts;
  /** Notes a value of this round. */
  keep(name: string, value: number): void;
}

/** For loads that end after a number of messages: how many fill a turn. It follows the rate of the turn before. */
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

/** The name of a value of one load, where a row has several. */
export function named(load: string, value: string): string {
  return load === "" ? value : `${load}: ${value}`;
}

/** Runs `work`. Returns its result, the processor time of the server's processes, and the most memory that one had. */
export async function metered<T>(
  { server }: Turn,
  work: () => Promise<T>,
): Promise<{ result: T; us: number; mib: number }> {
  let mib = 0;
  const look = () => {
    try {
      mib = Math.max(mib, ...server.pids.map((pid) => residentBytesOf(pid) / MIB));
    } catch {
      // The server has ended. `work` fails, and says more.
    }
  };
  const beforeUs = processorUs(server), timer = setInterval(look, MEMORY_EVERY_MS);
  const result = await work().finally(() => clearInterval(timer));
  look();
  return { result, us: processorUs(server) - beforeUs, mib };
}

/** What {@link generate} sends. What is left out comes from the turn. */
export type Load = Pick<LoadPlan, "connections" | "group"> & Partial<LoadPlan> & {
  readonly dialect: Dialect;
  /** See {@link named}. */
  readonly name?: string;
  /** What is counted. Default: messages. */
  readonly unit?: "message" | "batch";
};

/** Runs the load generator, and keeps the rate, latencies and processor time. Returns the rate, and the memory. */
export async function generate(
  turn: Turn,
  load: Load,
): Promise<{ perSecond: number; mib: number }> {
  const { dialect, name = "", unit = "message" } = load;
  const keep = (of: string, value: number) => turn.keep(named(name, of), value);
  const { mib, result, us } = await metered(turn, () =>
    runLoad(turn.tools.load, dialect, {
      ports: turn.server.ports,
      sizeBytes: MESSAGE_BYTES,
      seconds: turn.seconds,
      warmUpSeconds: SETTLE_SHARE * turn.seconds,
      ...load,
    }));
  const each = unit === "batch" ? dialect.messagesPerRequest : 1;
  keep(unit === "batch" ? "batches/s" : "messages/s", result.perSecond / each);
  // The queue of a server that doesn't keep up grows without an end.
  keep("p50 ms", result.keepsUp ? result.p50Ms : Infinity);
  keep("p99 ms", result.keepsUp ? result.p99Ms : Infinity);
  keep(`µs a ${unit}`, us * each / (result.answered * dialect.messagesPerRequest));
  return { perSecond: result.perSecond, mib };
}
