/**
 * What benchmarks share that load several servers in turn. The first rounds are a warm-up.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { readLines } from "../../world/mod.ts";
import { print } from "../../world/real/mod.ts";
import { connectKafka, until } from "../cluster/mod.ts";
import { median } from "./wire/median.ts";
import type { Server } from "./wire/server.ts";
import type { ServerKind, Tools } from "./wire/servers.ts";

/** The values of all rounds, by what they are of. */
export type Samples = Map<string, number[]>;

/** Notes one value of a round. */
export type Keep = (name: string, value: number) => void;

/** How a comparison runs. */
export interface Plan {
  /** The folder for the servers' data. */
  readonly dir: string;
  readonly tools: Tools;
  readonly rounds: number;
  /** Rounds before these, which don't count. Default: one. */
  readonly warmUps?: number;
  /** The other servers aren't started. */
  readonly only?: string | undefined;
}

/** Starts the servers, and calls `round` for each in turn. Then prints the median, lowest and highest of each value. */
export async function compare(
  { dir, only, rounds, tools, warmUps = 1 }: Plan,
  kinds: Readonly<Record<string, ServerKind>>,
  round: (server: Server, given: { name: string; number: number; keep: Keep }) => Promise<void>,
): Promise<Samples> {
  const samples: Samples = new Map();
  await Deno.mkdir(dir, { recursive: true });
  const servers: [string, Server][] = [];
  try {
    for (const [name, kind] of Object.entries(kinds)) {
      if (name !== (only ?? name)) continue;
      const folder = await Deno.realPath(await Deno.makeTempDir({ dir }));
      servers.push([name, await kind.start({ folder, tools })]);
    }
    for (let number = 1 - warmUps; number <= rounds; number++) {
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

interface TopicShape {
  readonly partitions: number;
  /** By Kafka's names. */
  readonly settings?: Record<string, string>;
}

/** Creates a topic with Kafka's protocol. */
export async function createTopic(
  { ports: [port] }: Server,
  { name, partitions, settings = {} }: TopicShape & { name: string },
): Promise<void> {
  const kafka = await connectKafka(port!);
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value }));
  const topics = [{ name, numPartitions: partitions, replicationFactor: -1, configs }];
  await until("a topic is created", async () => {
    const created = await kafka.ask("CreateTopics", 4, { topics, timeoutMs: 60_000 });
    return created.topics[0]!.errorCode === 0;
  });
  kafka.close();
}

/** Calls `work` with a new topic, and deletes it. */
export async function withTopic<T>(
  server: Server,
  shape: TopicShape,
  work: (topic: string) => Promise<T>,
): Promise<T> {
  const name = `bench-${crypto.randomUUID()}`;
  await createTopic(server, { name, ...shape });
  const result = await work(name);
  const kafka = await connectKafka(server.ports[0]!);
  await kafka.ask("DeleteTopics", 3, { topicNames: [name], timeoutMs: 60_000 });
  kafka.close();
  return result;
}

/** A program with Kafka's clients that answers each line of its input with a line of numbers. */
export function startJava(
  source: URL,
  { kafka }: Tools,
): { pid: number; ask(line: string): Promise<number[]> } & AsyncDisposable {
  const args = ["-Xmx512m", "-XX:+UseSerialGC", "-cp", `${kafka}/*`, fileURLToPath(source)];
  const stdio = { stdin: "piped", stdout: "piped", stderr: "inherit" } as const;
  const java = new Deno.Command("java", { args, ...stdio }).spawn();
  const [input, answers] = [java.stdin.getWriter(), readLines(java.stdout)[Symbol.asyncIterator]()];
  return {
    pid: java.pid,
    async ask(line) {
      await input.write(new TextEncoder().encode(`${line}\n`));
      const { done, value } = await answers.next();
      if (done) throw new Error(`Java has failed at ${line}`);
      return new TextDecoder().decode(value).split(" ").map(Number);
    },
    [Symbol.asyncDispose]: () => input.close(),
  };
}
