/**
 * One turn of the library in `original_tables.ts`. It takes a {@link LibraryTurn} as JSON, and
 * prints the appends per second. Each turn is a new process, so that two versions or backends share
 * neither a heap nor compiled code.
 *
 * @module
 */

import { pathToFileURL } from "node:url";
import type * as Library from "../../storage/library/mod.ts";
import { print } from "../../world/real/mod.ts";

/** The turn ends after `count` entries, or after `secondsMax`. */
export interface LibraryTurn {
  /** The source directory of the library. */
  source: string;
  disableUring: boolean;
  directory: string;
  sync: "none" | "each";
  writers: number;
  count: number;
  secondsMax: number;
}

const WARM_UP_SECONDS_MAX = 1;
const TOPICS = Array.from({ length: 10 }, (_, index) => `topic-${index}`);
/** Payloads of 500 to 1,024 bytes, like those of the peers. */
const PAYLOADS = Array.from(
  { length: 525 },
  (_, index) => crypto.getRandomValues(new Uint8Array(500 + index)),
);

const turn: LibraryTurn = JSON.parse(Deno.args[0]!);
const { Walrus }: typeof Library = await import(pathToFileURL(`${turn.source}/mod.ts`).href);

async function measureRate(seconds: number): Promise<number> {
  const { count, directory, disableUring, sync, writers } = turn;
  const dataDir = await Deno.makeTempDir({ dir: directory });
  try {
    await using walrus = await Walrus.open({ dataDir, disableUring, fsync: sync });
    const startMs = performance.now();
    let isOver = false;
    const timer = setTimeout(() => isOver = true, 1000 * seconds);
    let entries = 0;
    await Promise.all(Array.from({ length: writers }, async (_, writer) => {
      while (!isOver && entries < count) {
        const payload = PAYLOADS[entries++ % PAYLOADS.length]!;
        await walrus.appendForTopic(TOPICS[writer % TOPICS.length]!, payload);
      }
    }));
    clearTimeout(timer);
    return entries / (performance.now() - startMs) * 1000;
  } finally {
    await Deno.remove(dataDir, { recursive: true });
  }
}

await measureRate(Math.min(turn.secondsMax, WARM_UP_SECONDS_MAX));
print(`${await measureRate(turn.secondsMax)}`);
