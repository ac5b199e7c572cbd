/**
 * Log stores on simulated drives. A test can kill and reopen them.
 *
 * @module
 */

import assert from "node:assert/strict";
import { type Disk, type Logger, silentLogger } from "../../../world/mod.ts";
import { RealClock, RealRandom } from "../../../world/real/mod.ts";
import { SeededRandom, SimClock, SimDrive, type SimDriveOptions } from "../../sim/world/mod.ts";
import { Walrus } from "../../../storage/library/walrus.ts";
import {
  type Log,
  type LogStore,
  type LogStoreOptions,
  openLogStore,
  RecordReader,
} from "../../../storage/mod.ts";
import { TINY_LIMITS } from "./tiny_limits.ts";

/** Returns an empty drive with zero latency. */
export function newDrive(
  { seed = 1, ...options }: Partial<SimDriveOptions> & { seed?: number } = {},
): SimDrive {
  return new SimDrive({ clock: new RealClock(), random: new SeededRandom(seed), ...options });
}

/** Returns `disk` with some methods replaced. */
export function withMethods(disk: Disk, replaced: Partial<Disk>): Disk {
  return new Proxy(disk, {
    get(target, key) {
      if (key in replaced) return replaced[key as keyof Disk];
      const value = Reflect.get(target, key);
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
}

/** Returns the log position of the message at `offset`. */
export async function positionOf(log: Log, offset: number): Promise<number> {
  const { firstOffset, firstPosition } = await log.readFromOffset(offset, { maxBytes: 0 });
  return firstPosition + offset - firstOffset;
}

/** Options of a test's log store. */
export interface TestStoreOptions extends LogStoreOptions {
  logger?: Logger;
  /** Wraps the disk, to intercept the store's calls. */
  wrap?: (disk: Disk) => Disk;
}

/**
 * Opens the drive's log store, with small limits by default. Kills the process that had it open.
 */
export function open(
  drive: SimDrive,
  { wrap = (disk) => disk, logger = silentLogger, ...options }: TestStoreOptions = {},
): Promise<LogStore> {
  drive.kill();
  const random = new RealRandom();
  const world = { disk: wrap(drive.mount()), clock: new RealClock(), random, logger };
  return openLogStore(world, { limits: TINY_LIMITS, ...options });
}

/** A log store with its own simulated environment. */
export interface SimulatedStore {
  clock: SimClock;
  random: SeededRandom;
  drive: SimDrive;
  store: LogStore;
}

/** Creates a log store on its own drive, in simulated time. */
export async function simulatedStore(
  seed: number | string = 1,
  options: LogStoreOptions = {},
): Promise<SimulatedStore> {
  const clock = new SimClock();
  const random = new SeededRandom(seed);
  const drive = new SimDrive({ clock, random });
  const disk = drive.mount();
  const opening = openLogStore({ disk, clock, random }, { limits: TINY_LIMITS, ...options });
  return { clock, random, drive, store: await clock.settle(opening) };
}

/** Opens the drive's {@link Walrus}. Kills the process that had it open. */
export function openWalrusOn(
  drive: SimDrive,
  options: Parameters<typeof Walrus.openIn>[1] = {},
  wrap = (disk: Disk): Disk => disk,
): Promise<Walrus> {
  drive.kill();
  return Walrus.openIn(
    {
      disk: wrap(drive.mount()),
      clock: new RealClock(),
      random: new RealRandom(),
      logger: silentLogger,
    },
    { bootId: "boot", ...options },
  );
}

/** Consumes a topic to the end. */
export async function drain(walrus: Walrus, topic: string): Promise<string[]> {
  const texts: string[] = [];
  for (;;) {
    const entry = await walrus.readNext(topic, { checkpoint: true });
    if (entry === null) return texts;
    texts.push(new TextDecoder().decode(entry));
  }
}

/** Reads all records of a log. Returns an empty array if the log doesn't exist. */
export async function payloadsOf(log: Log | undefined): Promise<Uint8Array[]> {
  const payloads: Uint8Array[] = [];
  if (log === undefined) return payloads;
  for (let position = log.startPosition; position < log.endPosition;) {
    const result = await log.read(position, { maxBytes: 1000 });
    assert.equal(result.firstPosition, position);
    assert(result.count > 0, `no record at ${position}`);
    const reader = new RecordReader(result.bytes);
    while (reader.next()) payloads.push(reader.payload());
    position += result.count;
  }
  return payloads;
}

/** Reads all records of a log as strings. */
export async function textsOf(log: Log | undefined): Promise<string[]> {
  return (await payloadsOf(log)).map((payload) => new TextDecoder().decode(payload));
}
