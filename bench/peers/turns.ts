/**
 * Measures one row: starts its servers, warms them up, and loads them alternately. All servers run
 * until the row ends.
 *
 * @module
 */

import { randomBytes } from "node:crypto";
import { pause } from "../../tests/cluster/mod.ts";
import { machineTicks, otherProcessesTicks } from "../../tests/process_usage.ts";
import { mountDisk } from "../disks/volume.ts";
import { mustHave } from "../requirements.ts";
import { inTurn, type Samples } from "./comparison.ts";
import { startJava } from "./java.ts";
import { Counts, type Row, type Timing, type Turn } from "./row.ts";
import { median } from "./wire/median.ts";
import { processorUs, type Server } from "./wire/server.ts";
import type { ServerKind } from "./wire/servers.ts";
import { findTools } from "./wire/tools.ts";
import { runProgram } from "../../tests/processes.ts";

/** The servers count as idle when their total CPU usage is below this fraction of a core. */
const QUIET_CORES = 0.25;
const QUIET_POLL_MS = 100;
const QUIET_MS_MAX = 10_000;
/** Maximum payload that the servers of a row store in total. */
const DISK_BYTES_MAX = 60e9;
const WARM_UP_TURN_SECONDS_MAX = 5;
const PROBE_SYNCS = 25;
const PROBE_BYTES = 4096;
const RATE_PROBE_WRITES = 32;
const RATE_PROBE_WRITE_BYTES = 4 << 20;

/** The key in {@link Results.noise} of the write rate of the host's disk. */
export const DISK_RATE = "disk's write rate, MB/s";

/** Parameters of a row's run. */
export interface Plan extends Timing {
  /** Directory for the servers' data. */
  readonly dir: string;
}

/** The measurements of a row. */
export interface Results {
  /** Keyed by server name. */
  readonly servers: Map<string, { readonly version: string; readonly samples: Samples }>;
  /** The skipped servers, each with the reason. */
  readonly skipped: Map<string, string>;
  /** Interference during the rounds. */
  readonly noise: Samples;
}

/** Measures a row. Skips servers that are not installed. @throws if a server fails. */
export async function measureRow(
  row: Row,
  peers: ReadonlyMap<string, ServerKind>,
  plan: Plan,
): Promise<Results> {
  const results: Results = { servers: new Map(), skipped: new Map(), noise: new Map() };
  await using stack = new AsyncDisposableStack();
  if (row.hasTls) await mustHave(["openssl"]);
  if (row.isPinned) await reserveFirstCpu(stack);
  const turns = await startAll(row, peers, { plan, results, stack });
  if (turns.length === 0) return results;
  const servers = turns.map(({ server }) => server);
  for (const turn of turns) await row.prepare?.(turn);
  await warmUp(
    row,
    new Map(
      turns.map((
        turn,
      ) => [
        { ...turn, seconds: warmUpTurnSeconds(plan) },
        1000 * peers.get(turn.name)!.warmUpFactor * plan.warmUpSeconds,
      ]),
    ),
  );
  for (const turn of turns) await turn.untilQuiet();
  const measured = (turn: Turn, round: number): Turn => {
    const { samples } = results.servers.get(turn.name)!;
    return { ...turn, round, keep: (name, value) => add(samples, name, value) };
  };
  for (let round = 1; round <= plan.rounds; round++) {
    const [machine, others] = [machineTicks(), otherProcessesTicks()];
    const beforeUs = usOf(servers);
    let inTurnsUs = 0;
    for (const turn of inTurn(turns, round)) {
      const ownUs = processorUs(turn.server);
      await row.load(measured(turn, round));
      inTurnsUs += processorUs(turn.server) - ownUs;
      await turn.untilQuiet();
    }
    const { all, stolen } = machineTicks();
    const percent = (ticks: number) => 100 * Math.max(0, ticks) / (all - machine.all);
    add(results.noise, "CPU steal, %", percent(stolen - machine.stolen));
    add(results.noise, "CPU of other processes, %", percent(otherProcessesTicks() - others));
    const outside = 1 - inTurnsUs / (usOf(servers) - beforeUs);
    add(results.noise, "server CPU outside of turns, %", 100 * outside);
    add(results.noise, "write and fsync, ms", probeDiskMs(turns[0]!.dir));
    add(results.noise, DISK_RATE, probeDiskRate(plan.dir));
  }
  for (const turn of turns) await row.finish?.(measured(turn, plan.rounds));
  return results;
}

function warmUpTurnSeconds({ seconds }: Timing): number {
  return Math.min(seconds, WARM_UP_TURN_SECONDS_MAX);
}

/** Returns the total duration of a row's loads, including the warm-up. */
function loadSeconds(peers: ReadonlyMap<string, ServerKind>, timing: Timing): number {
  const each = warmUpTurnSeconds(timing);
  const warmUpTurns = peers.values().reduce(
    (sum, kind) => sum + (Math.ceil(kind.warmUpFactor * timing.warmUpSeconds / each) || 1),
    1,
  );
  return warmUpTurns * each + peers.size * timing.rounds * timing.seconds;
}

/**
 * The server with the most remaining time runs next. All warm-ups therefore end together, with warm
 * clients.
 */
async function warmUp(row: Row, remainingMs: Map<Turn, number>): Promise<void> {
  // The clients' start does not count as the warm-up of any server.
  if (row.java) await row.load([...remainingMs.keys()].at(-1)!);
  while (remainingMs.size > 0) {
    const [turn, ms] = [...remainingMs].reduce((a, b) => b[1] > a[1] ? b : a);
    const endMs = performance.now() + ms;
    await row.load(turn);
    if (performance.now() >= endMs) remainingMs.delete(turn);
    else remainingMs.set(turn, endMs - performance.now());
  }
}

/** Returns a warm-up turn for each available server. */
async function startAll(
  row: Row,
  peers: ReadonlyMap<string, ServerKind>,
  { plan, results, stack }: {
    plan: Plan;
    results: Results;
    stack: AsyncDisposableStack;
  },
): Promise<Turn[]> {
  const { seconds } = plan;
  const { isPinned = false } = row;
  const needs = [...peers.values()].flatMap((kind) => kind.needs ?? []);
  const { missing, tools } = await findTools(
    new Set(row.java ? ["kafka" as const, ...needs] : needs),
  );
  await Deno.mkdir(plan.dir, { recursive: true });
  const started = [];
  for (const [name, kind] of peers) {
    const reason = (row.java && missing.get("kafka")) ?? (kind.needs && missing.get(kind.needs));
    if (reason) {
      results.skipped.set(name, reason);
      continue;
    }
    const volume = row.disk === undefined ? null : stack.use(await mountDisk(row.disk));
    const dir = volume?.directory ?? plan.dir;
    const folder = await Deno.realPath(await Deno.makeTempDir({ dir }));
    const server = stack.adopt(await kind.start({ folder, tools }), (server) => server.stop());
    results.servers.set(name, { version: server.version, samples: new Map() });
    started.push({ name, server, dir, counts: new Counts(seconds) });
  }
  const java = row.java && started.length > 0
    ? stack.use(startJava(row.java, { ...tools, isPinned }))
    : null;
  const secondJava = java && row.hasSecondJava
    ? stack.use(startJava(row.java!, { ...tools, isPinned }))
    : null;
  const servers = started.map(({ server }) => server);
  return started.map((own) => ({
    ...own,
    round: 0,
    seconds,
    diskBytesPerSecondMax: DISK_BYTES_MAX / loadSeconds(peers, plan),
    untilQuiet: () => untilQuiet(servers, own.dir),
    java: java!,
    secondJava: secondJava!,
    keep() {},
  }));
}

/** Reserves CPU 0. Servers inherit the CPU affinity of this process. */
async function reserveFirstCpu(stack: AsyncDisposableStack): Promise<void> {
  await mustHave(["taskset"]);
  const taskset = (...mask: string[]) => runProgram("taskset", ["-ap", ...mask, `${Deno.pid}`]);
  const all = /mask: (\w+)/.exec((await taskset()).replaceAll(",", ""))![1]!;
  const others = BigInt(`0x${all}`) & ~1n;
  if (others === 0n) throw new Error("The clients need a dedicated CPU.");
  await taskset(others.toString(16));
  stack.defer(async () => {
    await taskset(all);
  });
}

/**
 * Waits for the background work of earlier turns. Otherwise Kafka's writeback would overlap with
 * another server's turn.
 */
async function untilQuiet(servers: readonly Server[], dir: string): Promise<void> {
  await runProgram("sync", ["-f", dir]);
  for (let waitedMs = 0; waitedMs < QUIET_MS_MAX; waitedMs += QUIET_POLL_MS) {
    const beforeUs = usOf(servers);
    await pause(QUIET_POLL_MS);
    if (usOf(servers) - beforeUs < QUIET_CORES * QUIET_POLL_MS * 1000) return;
  }
}

/** Measures the current sync latency of the idle disk. */
function probeDiskMs(dir: string): number {
  using file = openUnlinkedFile(dir);
  return median(Array.from({ length: PROBE_SYNCS }, () => {
    const startMs = performance.now();
    file.seekSync(0, Deno.SeekMode.Start);
    file.writeSync(new Uint8Array(PROBE_BYTES));
    file.syncDataSync();
    return performance.now() - startMs;
  }));
}

/**
 * Measures the idle disk's rate for sequential writes and a final sync, in MB/s. It varies from day
 * to day on a shared host, and the ratio to a server that doesn't sync varies with it.
 */
function probeDiskRate(dir: string): number {
  using file = openUnlinkedFile(dir);
  // A virtual disk may skip zeros.
  const data = randomBytes(RATE_PROBE_WRITE_BYTES);
  const startMs = performance.now();
  let bytes = 0;
  for (let i = 0; i < RATE_PROBE_WRITES; i++) bytes += file.writeSync(data);
  file.syncDataSync();
  return bytes / (performance.now() - startMs) / 1000;
}

function openUnlinkedFile(dir: string): Deno.FsFile {
  const path = Deno.makeTempFileSync({ dir });
  const file = Deno.openSync(path, { write: true });
  Deno.removeSync(path);
  return file;
}

function usOf(servers: readonly Server[]): number {
  return servers.reduce((sum, server) => sum + processorUs(server), 0);
}

function add(samples: Samples, name: string, value: number): void {
  samples.set(name, [...samples.get(name) ?? [], value]);
}
