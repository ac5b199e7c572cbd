/**
 * What benchmarks share that load several servers in turn. The first round is a warm-up.
 *
 * @module
 */

import { print } from "../../world/real/mod.ts";
import { connectKafka, until } from "../cluster/mod.ts";
import { median } from "./wire/median.ts";
import type { Server } from "./wire/server.ts";
import type { ServerKind, Tools } from "./wire/servers.ts";

/** The values of all rounds, by what they are of. */
export type Samples = Map<string, number[]>;

/** Notes one value of a round. */
export type Keep = (name: string, value: number) => void;

/** Starts the servers, and calls `round` for each in turn. Then prints the median, lowest and highest of each value. */
export async function compare(
  { dir, rounds, tools }: { dir: string; rounds: number; tools: Tools },
  kinds: Readonly<Record<string, ServerKind>>,
  round: (server: Server, given: { name: string; number: number; keep: Keep }) => Promise<void>,
): Promise<Samples> {
  const samples: Samples = new Map();
  await Deno.mkdir(dir, { recursive: true });
  const servers: [string, Server][] = [];
  try {
    for (const [name, kind] of Object.entries(kinds)) {
      const folder = await Deno.realPath(await Deno.makeTempDir({ dir }));
      servers.push([name, await kind.start({ folder, tools })]);
    }
    for (let number = 0; number <= rounds; number++) {
      for (const [name, server] of inTurn(servers, number)) {
        const keep: Keep = (of, value) => {
          const key = `${name}: ${of}`;
          if (number > 0) samples.set(key, [...samples.get(key) ?? [], value]);
        };
        await round(server, { name, number, keep });
      }
    }
  } finally {
    for (const [, server] of servers) await server.stop();
  }
  for (const key of [...samples.keys()].sort()) show(key, samples.get(key)!);
  return samples;
}

/** Who comes first changes from round to round. */
export function inTurn<T>(items: readonly T[], round: number): readonly T[] {
  return round % 2 === 0 ? items : items.toReversed();
}

/** Prints the median, the lowest and the highest. */
export function show(name: string, all: readonly number[]): void {
  const text = (value: number) => value.toLocaleString("en", { maximumSignificantDigits: 3 });
  const range = `${text(Math.min(...all))} to ${text(Math.max(...all))}`;
  print(`${name.padEnd(76)} ${text(median(all)).padStart(9)}  (${range})`);
}

/** Shows the ratio of two values, round by round. */
export function showRatio(samples: Samples, [above, below]: readonly [string, string]): void {
  const [a, b] = [samples.get(above), samples.get(below)];
  if (a && b) show(`${above} ÷ ${below}`, a.map((value, i) => value / b[i]!));
}

/** Calls `work` with a new topic, and deletes it. `settings` have Kafka's names. */
export async function withTopic<T>(
  { ports: [port] }: Server,
  { partitions, settings = {} }: { partitions: number; settings?: Record<string, string> },
  work: (topic: string) => Promise<T>,
): Promise<T> {
  const name = `bench-${crypto.randomUUID()}`;
  const kafka = await connectKafka(port!);
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value }));
  const topics = [{ name, numPartitions: partitions, replicationFactor: -1, configs }];
  await until("a topic is created", async () => {
    const created = await kafka.ask("CreateTopics", 4, { topics, timeoutMs: 60_000 });
    return created.topics[0]!.errorCode === 0;
  });
  const result = await work(name);
  await kafka.ask("DeleteTopics", 3, { topicNames: [name], timeoutMs: 60_000 });
  kafka.close();
  return result;
}
