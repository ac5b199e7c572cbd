/**
 * The phases of the ordinary day, on a primary cluster and its standby.
 *
 * @module
 */

import assert from "node:assert/strict";
import { WalrusClient } from "../../../client/mod.ts";
import type { Cluster, GroupDetails } from "../../../server/protocols/http/api.ts";
import { memoryMiB, pause, until } from "../../cluster/mod.ts";
import { MEMORY_MIB } from "../deployment.ts";
import { bulkLoad, replay } from "./bulk.ts";
import { type Client, isKafkaClient } from "./clients.ts";
import { assertSameContent, readerProperties, readLog } from "./content.ts";
import { buildLastRelease, buildWorkingTree } from "./executables.ts";
import { Load } from "./load.ts";
import { BALANCE_SHARE, createTopics, type Run, startSite } from "./setup.ts";
import type { Site } from "./site.ts";

/**
 * At the full rate, seven nodes and 26 clients saturate two slow cores. The day would then test
 * starved processes.
 */
const RATE_SHARE = 1 / 4;
const SAMPLE_MS = 2000;
const PROBE_MS = 5000;
/** Minimum duration of the steady phase, even if the day is behind its schedule. */
const STEADY_MS_MIN = 120_000;
/** Minimum time after the work of a phase, even if the day is behind its schedule. */
const REST_MS_MIN = 5000;
/** The bulk load of an hour has 600 MB, which exceeds the memory of a node. */
const BULK_MESSAGES_PER_MINUTE = 10_000;

interface Day extends Run {
  readonly primary: Site;
  readonly standby: Site;
  readonly load: Load;
  readonly executables: { old: string; new: string };
}

interface Phase {
  readonly name: string;
  /** The phase's part of the duration. It rests when its work is done. */
  readonly percent: number;
  readonly work?: (day: Day, endMs: number) => Promise<unknown>;
}

/** The primary's upgrade ends its phase, so that later findings count against the new release. */
const PHASES: readonly Phase[] = [
  { name: "last release", percent: 5 },
  { name: "upgrade", percent: 0, work: roll("new") },
  { name: "upgraded", percent: 12 },
  { name: "rollback", percent: 11, work: roll("old") },
  { name: "second upgrade", percent: 0, work: roll("new") },
  { name: "TypeScript group", percent: 12, work: startTypeScriptGroup },
  { name: "finalize", percent: 2, work: onBoth((site) => site.cli("upgrade finalize --yes")) },
  { name: "bulk load", percent: 4, work: (day) => bulkLoad(day.primary, bulkCountOf(day)) },
  { name: "rolling restart", percent: 0, work: roll("new") },
  { name: "balancing", percent: 14, work: untilAllLead },
  { name: "replay", percent: 2, work: (day) => replay(day.primary, bulkCountOf(day)) },
  { name: "new node", percent: 10, work: addNode },
  {
    name: "removed node",
    percent: 6,
    work: ({ primary }) => primary.removeNode(primary.nodes[1]!),
  },
  { name: "new certificates", percent: 4, work: onBoth((site) => site.renewCertificate()) },
  {
    name: "steady",
    percent: 18,
    work: ({ primary, standby }, endMs) => probeMemory([primary, standby], endMs),
  },
];

/** Runs the day. @throws {Error} only if the setup fails. */
export async function runOnWalrus(run: Run): Promise<void> {
  const { clients, durationMs, findings, stack } = run;
  const executables = {
    old: await buildLastRelease(),
    new: await buildWorkingTree(findings.folder),
  };
  const primary = await startSite("primary", { ...run, executable: executables.old });
  const standby = await startSite("standby", { ...run, executable: executables.old });
  const load = stack.use(new Load(findings, RATE_SHARE));
  const day = { ...run, executables, load, primary, standby };
  await createTopics(day);
  await startMirror(day);
  await load.start(clients.filter(isKafkaClient), primary);
  const peaks = new Map<string, number>();
  stack.adopt(setInterval(() => sampleMemory(day, peaks), SAMPLE_MS), clearInterval);
  let endMs = Date.now();
  for (const phase of PHASES) {
    endMs += durationMs * phase.percent / 100;
    findings.beginPhase(phase.name);
    await findings.attempt(phase.name, () => phase.work?.(day, endMs));
    await pause(Math.max(REST_MS_MIN, endMs - Date.now()));
    findings.progress(`  peak MiB: ${[...peaks].map((each) => each.join(": ")).sort().join(", ")}`);
    peaks.clear();
    await findings.attempt("group verdicts", async () => {
      assert.doesNotMatch(await primary.cli("groups list"), /STUCK/);
    });
  }
  findings.beginPhase("final checks");
  await load.finish(primary);
  await checkEnd(day);
}

/** The phases that a short day can have. */
export const SHORT_PHASES = ["rolling restart", "steady"] as const;
/** One of {@link SHORT_PHASES}. */
export type ShortPhase = typeof SHORT_PHASES[number];

/** Runs one phase, without a standby and the final checks. That suffices for the planted bugs. */
export async function runShortDay(
  run: Run,
  { executable, phase }: { executable: string; phase: ShortPhase },
): Promise<void> {
  const { clients, findings, stack } = run;
  const primary = await startSite("primary", { ...run, executable });
  await createTopics({ ...run, primary });
  const load = stack.use(new Load(findings));
  await load.start(clients, primary);
  await pause(REST_MS_MIN);
  findings.beginPhase(phase);
  if (phase === "steady") await probeMemory([primary], Date.now());
  else await primary.roll(executable);
  await pause(REST_MS_MIN);
}

async function startMirror({ primary, standby }: Day): Promise<void> {
  const path = `${standby.deployment.folder}/source.properties`;
  await Deno.writeTextFile(path, readerProperties(primary).join("\n"), { mode: 0o600 });
  await standby.cli(`mirror start --from ${primary.addresses} --config ${path} --acls`);
}

/** Applications are upgraded last: the members need nodes of this release. */
function startTypeScriptGroup({ clients, load, primary }: Day): Promise<void> {
  return load.start(clients.filter((client) => !isKafkaClient(client)), primary);
}

function bulkCountOf({ durationMs }: Run): number {
  return Math.ceil(BULK_MESSAGES_PER_MINUTE * durationMs / 60_000);
}

function onBoth(work: (site: Site, day: Day) => Promise<unknown>): (day: Day) => Promise<void> {
  return async (day) => {
    for (const site of [day.standby, day.primary]) {
      await day.findings.attempt(site.name, () => work(site, day));
    }
  };
}

function roll(release: "old" | "new"): (day: Day) => Promise<void> {
  return onBoth((site, { executables }) => site.roll(executables[release]));
}

async function addNode(day: Day): Promise<void> {
  await day.primary.addNode(day.executables.new);
  await day.primary.check();
  await untilAllLead(day);
}

/** Waits until each node leads at least half as many partitions as the busiest one. */
async function untilAllLead({ durationMs, primary }: Day): Promise<void> {
  await pause(durationMs * BALANCE_SHARE);
  await using admin = await primary.connect();
  await until("leadership is balanced", async () => {
    await pause(SAMPLE_MS);
    const { nodes } = await admin.http<Cluster>("GET /v1/cluster");
    const counts = nodes.map(({ leaderCount }) => leaderCount);
    assert.ok(2 * Math.min(...counts) >= Math.max(...counts), `leaders: ${counts}`);
    return true;
  });
}

function namedNodes({ primary, standby }: Day) {
  return [primary, standby].flatMap(({ name, nodes }) =>
    nodes.map((node) => ({ name: `${name} ${node.options.nodeId}`, node }))
  );
}

async function sampleMemory(day: Day, peaks: Map<string, number>): Promise<void> {
  for (const { name, node } of namedNodes(day)) {
    // The node may be restarting.
    const usedMiB = Math.round(await memoryMiB(node, "VmRSS").catch(() => 0));
    peaks.set(name, Math.max(usedMiB, peaks.get(name) ?? 0));
    if (usedMiB > MEMORY_MIB) day.findings.reporterOf(name)("memory", `${usedMiB} MiB resident`);
  }
}

async function probeMemory(sites: readonly Site[], scheduledEndMs: number): Promise<void> {
  const endMs = Math.max(scheduledEndMs, Date.now() + STEADY_MS_MIN);
  while (Date.now() < endMs) {
    for (const site of sites) await site.probeMemory();
    await pause(PROBE_MS);
  }
}

async function checkEnd(day: Day): Promise<void> {
  const { findings, load: { topics }, primary, standby } = day;
  await findings.attempt("standby groups", () => untilSameOffsets(day));
  for (const topic of topics) {
    await findings.attempt("standby content", () => assertSameContent(topic, [primary, standby]));
  }
  await findings.attempt("standby replay", () => replay(standby, bulkCountOf(day)));
  await findings.attempt("compaction", async () => {
    const { consumedCount, name } = topics.find(({ isCompacted }) => isCompacted)!;
    assert.ok((await readLog(primary, name)).length < consumedCount, `${name} was never compacted`);
  });
  for (const site of [primary, standby]) {
    await site.check();
    await findings.attempt(`${site.name} ACLs`, () => assertAuthorized(site, day.clients));
    await findings.attempt(`${site.name} backup`, () => site.verifyBackup());
  }
}

function untilSameOffsets({ clients, primary, standby }: Day): Promise<void> {
  const offsetsIn = async (site: Site, group: string) => {
    await using admin = await site.connect();
    const { offsets } = await admin.http<GroupDetails>(`GET /v1/groups/${group}`);
    return offsets.map((each) =>
      `${each.topic}/${each.partition} ${each.committedOffset} ${each.endOffset}`
    ).sort();
  };
  return until("the standby has the offsets of all groups", async () => {
    await pause(SAMPLE_MS);
    for (const group of clients) {
      assert.deepEqual(await offsetsIn(standby, group), await offsetsIn(primary, group));
    }
    return true;
  });
}

/** Asserts that each user can access its own topic, and not that of the next user. */
async function assertAuthorized(site: Site, users: readonly Client[]): Promise<void> {
  for (const [i, user] of users.entries()) {
    await using client = await WalrusClient.connect(site.addresses, {
      ...site.deployment.access,
      user,
    });
    await client.offsets(`${user}-events`);
    if (users[i + 1]) await assert.rejects(client.offsets(`${users[i + 1]}-events`));
  }
}
