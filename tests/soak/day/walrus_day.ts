/**
 * The phases of the ordinary day, on a primary cluster and its standby.
 *
 * @module
 */

import assert from "node:assert/strict";
import { WalrusClient } from "../../../client/mod.ts";
import type { AclBinding, Cluster, GroupDetails } from "../../../server/protocols/http/api.ts";
import { LOCAL_NODES } from "../../../tools/local/mod.ts";
import { memoryMiB, pause, until } from "../../cluster/mod.ts";
import { usersBy } from "../../helpers/users.ts";
import { MEMORY_MIB, PASSWORD, prepareDeployment } from "../deployment.ts";
import { TOPICS } from "./application.ts";
import type { Client } from "./clients.ts";
import { assertSameContent, READER, readerProperties, readLog } from "./content.ts";
import { buildLastRelease, buildWorkingTree } from "./executables.ts";
import type { Findings } from "./findings.ts";
import { Load } from "./load.ts";
import { Site } from "./site.ts";

const SAMPLE_MS = 2000;
const PROBE_MS = 5000;
/** Minimum duration of the steady phase, even if the day is behind its schedule. */
const STEADY_MS_MIN = 120_000;
/** Each partition has about this many rollovers in a day of any length. */
const SEGMENTS = 20;
/** An hour has the default `balance.after.ms`, and a shorter day has proportionally less. */
const BALANCE_SHARE = 1 / 30;
/** Minimum time after the work of a phase, even if the day is behind its schedule. */
const REST_MS_MIN = 5000;

/** The parameters of a run. */
export interface Run {
  readonly durationMs: number;
  readonly clients: readonly Client[];
  readonly findings: Findings;
  /** Ends all processes of the run. */
  readonly stack: AsyncDisposableStack;
}

interface Day extends Run {
  readonly primary: Site;
  readonly standby: Site;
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
  { name: "upgraded again", percent: 12 },
  { name: "finalize", percent: 5, work: onBoth((site) => site.cli("upgrade finalize --yes")) },
  { name: "rolling restart", percent: 0, work: roll("new") },
  { name: "balancing", percent: 17, work: untilAllLead },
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
  const day = { ...run, executables, primary, standby };
  await createTopics(day);
  await startMirror(day);
  const load = stack.use(new Load(clients, findings));
  await load.start(primary);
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
  }
  findings.beginPhase("final checks");
  await load.finish(primary);
  await checkEnd(day, load);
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
  const load = stack.use(new Load(clients, findings));
  await load.start(primary);
  await pause(REST_MS_MIN);
  findings.beginPhase(phase);
  if (phase === "steady") await probeMemory([primary], Date.now());
  else await primary.roll(executable);
  await pause(REST_MS_MIN);
}

async function startSite(name: Site["name"], run: Run & { executable: string }): Promise<Site> {
  const { clients, durationMs, executable, findings, stack } = run;
  const deployment = await prepareDeployment(`${findings.folder}/${name}`);
  deployment.environment["WALRUS_BALANCE_AFTER_MS"] = `${Math.round(durationMs * BALANCE_SHARE)}`;
  const site = stack.use(new Site(name, { deployment, findings }));
  for (let i = 0; i < LOCAL_NODES; i++) await site.addNode(executable);
  await using admin = await site.connect();
  for (const user of [READER, ...clients]) {
    await usersBy(admin).setPassword(user, PASSWORD);
    // The standby gets its ACLs from the mirror.
    if (name === "primary") await usersBy(admin).grant(user, aclsOf(user));
  }
  return site;
}

function aclsOf(user: string): AclBinding[] {
  if (user === READER) {
    return [
      { operation: "read", resource: "topic", name: "*" },
      { operation: "describe", resource: "topic", name: "*" },
      { operation: "describe", resource: "group", name: "*" },
      // Only a superuser can list the ACLs.
      { operation: "alter", resource: "cluster", name: "" },
    ];
  }
  const topics = { resource: "topic", name: `${user}-*` } as const;
  return [
    { operation: "read", resource: "group", name: user },
    { operation: "read", ...topics },
    { operation: "write", ...topics },
    ...user === "java-streams" ? [{ operation: "create", ...topics } as const] : [],
  ];
}

async function createTopics(
  { clients, durationMs, primary }: Run & { primary: Site },
): Promise<void> {
  const ageMs = Math.round(durationMs / SEGMENTS);
  await using admin = await primary.connect();
  for (const client of clients) {
    for (const [name, { partitions, policy }] of Object.entries(TOPICS)) {
      const settings = { "segment.ms": `${ageMs}`, "cleanup.policy": policy };
      await admin.register(`${client}-${name}`, { partitions, settings });
    }
  }
}

async function startMirror({ primary, standby }: Day): Promise<void> {
  const path = `${standby.deployment.folder}/source.properties`;
  await Deno.writeTextFile(path, readerProperties(primary).join("\n"), { mode: 0o600 });
  await standby.cli(`mirror start --from ${primary.addresses} --config ${path} --acls`);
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

async function checkEnd(day: Day, { topics }: Load): Promise<void> {
  const { findings, primary, standby } = day;
  await findings.attempt("standby groups", () => untilSameOffsets(day));
  for (const topic of topics) {
    await findings.attempt("standby content", () => assertSameContent(topic, [primary, standby]));
  }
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
