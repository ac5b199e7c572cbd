import assert from "node:assert/strict";
import type { WorkSample } from "../../common/mod.ts";
import { EMPTY_REPORT, type HealthReport, type Load, PADDING_BYTES } from "./health_calls.ts";
import { type CommitSample, judge, type Judgment, loadOf, SLOW_DISK, STALL } from "./judge.ts";
import { findSuspects } from "./link_blame.ts";

/** What node 1 observes at each tick of a period. */
interface Period extends Partial<WorkSample> {
  ticks?: number;
  peerLoads?: Load[];
  commit?: Omit<CommitSample, "tick">;
  /** The reports of nodes 1, 2 and so on. The other nodes are down. */
  reports?: Partial<HealthReport>[];
}

const HEALTHY: HealthReport = { ...EMPTY_REPORT, commitMs: 2, promptBytes: PADDING_BYTES.batch };
const SLOW = { promptBytes: 0 };
const CONGESTED = { ...SLOW, isCongested: true };
const YIELDING = { verdict: { cause: "network", reason: "slow", isRepeated: false } } as const;
const STALLING: Period = { appendMs: 900, reports: [CONGESTED, {}, {}] };
const CARRYING: Load = { bytesPerMs: 2000, waiting: 0 };
const NEWLY_WAITING = loadOf({
  tickMs: 1000,
  work: [...Array(9).fill(0), 200].map((waitMs) => (
    { appendMs: 5, clientBytes: 2e6, ledBytes: 2e6, waitMs }
  )),
});
const INCIDENT: Period = { ...STALLING, ticks: 5 };

function faultyTo(...peers: number[]): Partial<HealthReport> {
  return { faulty: peers.map((peer) => ({ peer, nodeEpoch: "" })) };
}

function reportsOf(reports: readonly Partial<HealthReport>[]): Map<number, HealthReport> {
  return new Map(reports.map((each, at) => [at + 1, { ...HEALTHY, ...each }]));
}

/** Returns the impaired nodes after the periods. `!` marks repeated harm. */
function verdictsAfter(periods: readonly Period[]): string {
  const work: WorkSample[] = [];
  const commits: CommitSample[] = [];
  let judgment: Judgment | null = null;
  for (
    const {
      appendMs = 5,
      clientBytes = 20_000,
      commit,
      reports = [{}, {}, {}],
      ticks = 25,
      ledBytes = 2e6,
      peerLoads = [],
      waitMs = 0,
    } of periods
  ) {
    for (let left = ticks; left > 0; left--) {
      const tick = work.push({ appendMs, clientBytes, ledBytes, waitMs });
      if (commit) commits.push({ ...commit, tick });
      const recent = { work: work.slice(-STALL.ticks), commits: commits.slice(-SLOW_DISK.samples) };
      judgment = judge(
        { ...recent, nodeId: 1, peerLoads, tick, tickMs: 1000, reports: reportsOf(reports) },
        judgment,
      );
    }
  }
  return [...judgment!.verdicts].map(([id, { isRepeated }]) => isRepeated ? `${id}!` : id).sort()
    .join();
}

// deno-fmt-ignore
const ROWS: readonly [verdicts: string, name: string, ...Period[]][] = [
  // Past false verdicts.
  ["", "a far node, while another is busy", { appendMs: 150, reports: [CONGESTED, {}, {}] }],
  ["", "a busy host whose echoes are slow", { appendMs: 0, reports: [CONGESTED, {}, {}] }],
  ["", "a replay that fills the leader's link", { ...STALLING, clientBytes: 5e6 }],
  ["", "equally slow links", { ...STALLING, reports: [CONGESTED, SLOW, SLOW] }],
  ["", "equally slow links on which the busiest node fails", { reports: [{ ...SLOW, ...faultyTo(2, 3) }, SLOW, SLOW] }],
  ["", "old reports at the end of a fault", { ticks: 5, reports: [{}, faultyTo(3), {}] }],
  ["", "disks that become slow together", { commit: { ms: 900, bytesPerMs: 1 }, reports: [{}, { commitMs: 800 }, {}] }],
  ["", "a bulk load on a small disk", { commit: { ms: 250, bytesPerMs: 5000 } }],
  ["", "a bulk load on a larger disk", { commit: { ms: 900, bytesPerMs: 25_000 } }],
  ["4!,5!", "the first node that notices two failures", { reports: [faultyTo(4, 5), {}, {}] }],
  // Other healthy cases.
  ["", "a slow client or follower", { appendMs: 5000 }],
  ["", "two stalls", { ...STALLING, ticks: 2 }],
  ["", "a slower disk that suffices", { commit: { ms: 80, bytesPerMs: 1 } }],
  ["", "a slow disk beside idle ones", { commit: { ms: 900, bytesPerMs: 1 }, reports: [{}, { commitMs: null }] }],
  ["", "a stall that follows the partitions", { ...INCIDENT, reports: [CONGESTED, YIELDING, {}] }, STALLING],
  ["", "a stall in an overloaded cluster", { ...STALLING, reports: [CONGESTED, { isOverloaded: true }, {}] }],
  ["", "one faulty link without a witness", { reports: [{ ...faultyTo(3), reached: [2, 3] }] }],
  ["", "a bulk load into one partition", { waitMs: 900, peerLoads: [{ ...CARRYING, bytesPerMs: 500 }] }],
  ["", "a saturated cluster", { waitMs: 900, peerLoads: [CARRYING, { ...CARRYING, waiting: 0.3 }] }],
  ["", "one long pause", {}, { ticks: 2, waitMs: 9000, peerLoads: [CARRYING] }],
  ["", "a burst that only its peers carry", {}, { ticks: 8, waitMs: 9000, peerLoads: [CARRYING] }],
  ["", "an overload that has just reached a peer", { waitMs: 900, peerLoads: [NEWLY_WAITING] }],
  // Faults.
  ["1", "a load that only its peers carry", { ticks: 11, waitMs: 900, peerLoads: [CARRYING, CARRYING] }],
  ["1", "stalled appends", INCIDENT],
  ["1,2", "a stall beside a slow disk", { ...INCIDENT, reports: [CONGESTED, { verdict: { ...YIELDING.verdict, cause: "disk" } }, {}] }],
  ["1", "the end of equally slow links", { reports: [{ ...SLOW, ...faultyTo(2, 3) }, SLOW, SLOW] }, { ticks: 1, reports: [faultyTo(2, 3), {}, {}] }],
  ["1!", "appends that keep stalling", STALLING],
  ["1!", "a slow flush", { commit: { ms: 200, bytesPerMs: 10 } }],
  ["1!", "a slow flush under load", { commit: { ms: 400, bytesPerMs: 3000 } }],
  ["2", "a peer's verdict on itself", { reports: [{}, YIELDING, {}] }],
  ["3!", "read errors", { ticks: 1, reports: [{}, {}, { hasReadErrors: true }] }],
  ["3", "new faulty links to one node", { ticks: 1, reports: [faultyTo(3), faultyTo(3), {}] }],
  ["2!,3!", "one faulty link", { reports: [{}, faultyTo(3), faultyTo(2)] }],
  ["1", "no report at all", { reports: [{ ...SLOW, ...faultyTo(2, 3), reached: [2, 3] }] }],
  // Expiry.
  ["", "slow links without new harm", INCIDENT, { ticks: 30, reports: [CONGESTED, {}, {}] }],
  ["", "a slow disk that has become idle", { commit: { ms: 200, bytesPerMs: 10 } }, { ticks: 30 }],
  ["1!", "a relapse, which doubles the pause", INCIDENT, { ticks: 100 }, INCIDENT, { ticks: 59 }],
  ["", "the end of that pause", INCIDENT, { ticks: 100 }, INCIDENT, { ticks: 60 }],
  ["1", "incidents that are far apart", INCIDENT, { ticks: 1000 }, INCIDENT],
];

for (const [verdicts, name, ...periods] of ROWS) {
  Deno.test(`judge() blames [${verdicts}] for ${name}`, () =>
    assert.equal(verdictsAfter(periods), verdicts));
}

Deno.test("findSuspects() returns both ends of a faulty link until one node explains it", () => {
  const of = (
    ...all: number[][]
  ) => [...findSuspects(reportsOf(all.map((peers) => faultyTo(...peers))))];
  assert.deepEqual(of([3], [], []), [1, 3]);
  assert.deepEqual(of([3], [3], []), []);
  assert.deepEqual(of([3], []), [], "node 3 is down");
});
