/**
 * Decides which nodes are *impaired*: they respond to pings, but fail to do their work. Huang et
 * al. call this a gray failure (HotOS 2017). Pure. Times are in *ticks* of one failure timeout.
 *
 * *Harm* is an observation that this node did its work badly: its appends stalled, or its commits
 * were slow. A *verdict* declares a node impaired, so that it gives up leadership. Each node finds
 * its own harm, and its peers adopt the resulting verdict from its report. Faulty links are
 * different: every node evaluates them for all nodes, because a node with faulty links may be
 * unable to deliver its report.
 *
 * docs/internals/failover.md explains each finding, with examples.
 *
 * @module
 */

import type { WorkSample } from "../../common/mod.ts";
import { type HealthReport, type Load, PADDING_BYTES, type Verdict } from "./health_calls.ts";
import { blameLinks } from "./link_blame.ts";

/**
 * The threshold for stalled appends. A node's appends *stall* if an append was slow in `count` of
 * the last `ticks` ticks. Slow means at least `share` of a tick, which is one failure timeout (1 s
 * by default). So by default: 400 ms, in 3 of the last 15 seconds. An append that takes several
 * ticks counts for each of them, so one append of three seconds is enough.
 */
export const STALL = { share: 0.4, count: 3, ticks: 15 } as const;
/**
 * Client traffic, in bytes per millisecond, from which slow appends don't count as a stall. A node
 * that moves this much data is busy, not broken.
 */
const BUSY_BYTES_PER_MS = 1000;
/**
 * A commit is slow if it matches one of these rows: it took more than `ms`, and wrote less than
 * `bytesPerMs`. The rate excludes commits that take long only because they are large.
 */
const SLOW_COMMITS = [{ ms: 100, bytesPerMs: 2000 }, { ms: 300, bytesPerMs: 20_000 }] as const;
/**
 * The number of consecutive slow samples that make a disk slow, and their minimum ratio to the
 * latency of peers.
 */
export const SLOW_DISK = { samples: 5, factor: 10 } as const;
/**
 * A node is *outpaced* if it can't keep up with a load that a peer handles easily:
 *
 * - For `ticks` ticks, an average of at least `waitingMin` of its appends waited for admission.
 * - On every peer, that average is at most `peerWaitingMax`.
 * - Some peer appends at least `peerRateMin` of this node's rate.
 *
 * The peer needn't be faster. A producer has one buffer for all partitions, so a slow leader also
 * reduces what the producer sends to the other leaders.
 */
const OUTPACED = { ticks: 10, waitingMin: 0.5, peerWaitingMax: 0.05, peerRateMin: 0.8 } as const;
/**
 * Number of ticks (failure timeouts) after which the blame for faulty network links counts as
 * lasting. Only lasting blame fails `walrus cli check`. If both ends of a link are equally suspect,
 * they are also declared impaired only after this time, because outdated reports cause brief ties.
 */
const LASTING_TICKS = 8;
/**
 * How long a node stays declared impaired after its last observed fault, in ticks (failure
 * timeouts). It starts at `min`. Each *relapse*, a new fault after that time has ended, doubles it,
 * up to `max`.
 */
const PAUSE_TICKS = { min: 30, max: 960 } as const;

/** The commits of one tick. */
export interface CommitSample {
  readonly tick: number;
  readonly ms: number;
  /** The rate while the disk was committing. */
  readonly bytesPerMs: number;
}

/** All that a node knows at one moment. */
export interface Samples {
  readonly nodeId: number;
  readonly tick: number;
  readonly tickMs: number;
  /** The node's work in each of the last ticks, oldest first. */
  readonly work: readonly WorkSample[];
  /** Its last commits, oldest first. */
  readonly commits: readonly CommitSample[];
  /** Its own report, and the recent ones of its peers. */
  readonly reports: ReadonlyMap<number, HealthReport>;
  /** The current loads of all its peers. Empty unless this node is saturated. */
  readonly peerLoads: readonly Load[];
}

/** Work that this node has failed to do. */
interface Harm extends Pick<Verdict, "cause" | "reason"> {
  readonly tick: number;
}

/** This node's latest verdict on itself. It may have expired. */
interface Episode {
  readonly since: number;
  readonly harm: Harm;
  readonly relapses: number;
}

/** The verdicts, and what the next judgment needs to know of the past. */
export interface Judgment {
  /** It may include this node, and nodes that are down. */
  readonly verdicts: ReadonlyMap<number, Verdict>;
  /** The result for this node's report. */
  readonly own: Pick<HealthReport, "isOverloaded" | "verdict">;
  readonly episode: Episode | null;
  readonly overloadedUntil: number;
  /** For each node that is blamed for faulty links: the tick at which the blame began. */
  readonly blamedSince: ReadonlyMap<number, number>;
}

/** Returns the verdicts. `last` is the previous result, or `null` after a start. */
export function judge(samples: Samples, last: Judgment | null): Judgment {
  const { nodeId, reports, tick } = samples;
  const others = [...reports].flatMap(([id, report]) => id === nodeId ? [] : report);
  let { episode = null, overloadedUntil = 0 } = last ?? {};
  const stall = networkHarm(samples, others) ?? loadHarm(samples, others);
  // If the stall has followed the partitions from another node, moving them again won't help.
  if (stall !== null && tick >= overloadedUntil && verdictOf(episode, tick) === null) {
    if (others.some(({ verdict }) => verdict?.cause === "network")) {
      overloadedUntil = tick + PAUSE_TICKS.max;
    }
  }
  const isOverloaded = tick < overloadedUntil;
  const harm = diskHarm(samples, others) ?? (isOverloaded ? null : stall);
  if (harm !== null) episode = withHarm(episode, harm);
  const own = { isOverloaded, verdict: verdictOf(episode, tick) };
  const { blamedSince, verdicts } = judgeLinks(samples, last);
  for (const [id, report] of reports) {
    const { verdict } = id === nodeId ? own : report;
    if (verdict !== null && !verdicts.has(id)) verdicts.set(id, verdict);
    if (report.hasReadErrors) {
      verdicts.set(id, {
        cause: "disk",
        reason: "reads from its disk keep failing",
        isRepeated: true,
      });
    }
  }
  return { verdicts, own, episode, overloadedUntil, blamedSince };
}

/** Returns the last stall of the node's appends, if they stall although it has little traffic. */
export function stallOf(
  { tick, tickMs, work }: Pick<Samples, "tick" | "tickMs" | "work">,
): { tick: number; appendMs: number } | null {
  const isStalled = ({ appendMs, clientBytes }: WorkSample) =>
    appendMs >= STALL.share * tickMs && clientBytes < BUSY_BYTES_PER_MS * tickMs;
  // Traffic comes in bursts, so a busy node has quiet ticks too.
  const bytes = work.reduce((sum, { clientBytes }) => sum + clientBytes, 0);
  if (bytes >= BUSY_BYTES_PER_MS * tickMs * STALL.ticks) return null;
  const count = work.filter(isStalled).reduce(
    (sum, { appendMs }) => sum + Math.max(1, appendMs / tickMs),
    0,
  );
  if (count < STALL.count) return null;
  const at = work.findLastIndex(isStalled);
  return { tick: tick - (work.length - 1 - at), appendMs: work[at]!.appendMs };
}

/**
 * Returns evidence against this node if its appends stall because of its own network, or else
 * `null`. A slow client or follower causes stalls too, so the links are compared with a batch-sized
 * test message. All of this node's links must be too slow for it, while some peer has a link that
 * is fast enough.
 */
function networkHarm(samples: Samples, others: readonly HealthReport[]): Harm | null {
  const stall = stallOf(samples);
  if (stall === null || !samples.reports.get(samples.nodeId)!.isCongested) return null;
  if (others.some(({ isOverloaded }) => isOverloaded)) return null;
  if (!others.some(({ promptBytes }) => promptBytes >= PADDING_BYTES.batch)) return null;
  return {
    cause: "network",
    tick: stall.tick,
    reason: `its network is too slow for its appends, which took ${Math.round(stall.appendMs)} ms`,
  };
}

/**
 * Returns this node's append rate, and the average number of its appends that wait for admission
 * (`waiting`). A saturated peer compares them with its own. If more appends waited in the latest
 * sample, `waiting` is that higher number, so that a new overload shows at once.
 */
export function loadOf(samples: Pick<Samples, "tickMs" | "work">): Load {
  const latest = (samples.work.at(-1)?.waitMs ?? 0) / samples.tickMs;
  const waiting = Math.max(latest, averageOf(samples, "waitMs"));
  return { bytesPerMs: averageOf(samples, "ledBytes"), waiting };
}

/** Returns a field's average per millisecond, over the last ticks. */
function averageOf(
  { tickMs, work }: Pick<Samples, "tickMs" | "work">,
  field: "ledBytes" | "waitMs",
): number {
  const total = work.slice(-OUTPACED.ticks).reduce((sum, each) => sum + each[field], 0);
  return total / (OUTPACED.ticks * tickMs);
}

/** Whether the node's appends keep waiting. One long pause doesn't count. */
export function isSaturated(samples: Pick<Samples, "tickMs" | "work">): boolean {
  const waits = samples.work.slice(-OUTPACED.ticks).filter(({ waitMs }) => waitMs > 0);
  return waits.length >= OUTPACED.ticks - 1 && averageOf(samples, "waitMs") >= OUTPACED.waitingMin;
}

/**
 * Returns evidence against this node if its appends keep waiting, while a peer handles a similar
 * load easily ({@link OUTPACED}). Without that comparison, waiting would prove nothing: all nodes
 * may be saturated, or all the load may go to one partition that no node could serve faster.
 */
function loadHarm(samples: Samples, others: readonly HealthReport[]): Harm | null {
  const { peerLoads, tick } = samples;
  if (!isSaturated(samples) || others.some(({ isOverloaded }) => isOverloaded)) return null;
  if (peerLoads.some(({ waiting }) => waiting > OUTPACED.peerWaitingMax)) return null;
  const { bytesPerMs } = loadOf(samples);
  if (!peerLoads.some((peer) => peer.bytesPerMs >= OUTPACED.peerRateMin * bytesPerMs)) return null;
  const rate = `${(bytesPerMs / 1000).toFixed(1)} MB/s`;
  const reason =
    `its link or disk holds back producers at ${rate}, which another node carries easily`;
  return { cause: "network", tick, reason };
}

function diskHarm({ commits }: Samples, others: readonly HealthReport[]): Harm | null {
  const isSlow = ({ bytesPerMs, ms }: CommitSample) =>
    SLOW_COMMITS.some((slow) => ms > slow.ms && bytesPerMs < slow.bytesPerMs);
  if (commits.length < SLOW_DISK.samples || !commits.every(isSlow)) return null;
  const ownMs = Math.min(...commits.map(({ ms }) => ms));
  const othersMs = others.flatMap(({ commitMs }) => commitMs ?? []).sort((a, b) => a - b);
  const usualMs = othersMs[othersMs.length >> 1] ?? Infinity;
  if (ownMs <= SLOW_DISK.factor * usualMs) return null;
  return {
    cause: "disk",
    tick: commits.at(-1)!.tick,
    reason: `its disk took ${ownMs} ms per commit, compared to ${usualMs} ms on other nodes`,
  };
}

/**
 * Adds an observed fault (`harm`) to the record of this node's latest period of impairment
 * (`episode`), and returns the new record. The result depends on when the fault occurred:
 *
 * - No later than the last recorded fault: it was already counted, and nothing changes.
 * - During the period: the period is extended.
 * - Up to `PAUSE_TICKS.max` after the period: a new one begins, and counts as a relapse.
 * - Later: a new one begins, and the relapse count is reset.
 */
function withHarm(episode: Episode | null, harm: Harm): Episode {
  if (episode === null || harm.tick > endOf(episode) + PAUSE_TICKS.max) {
    return { since: harm.tick, harm, relapses: 0 };
  }
  if (harm.tick <= episode.harm.tick) return episode;
  if (harm.tick < endOf(episode)) return { ...episode, harm };
  return { since: harm.tick, harm, relapses: episode.relapses + 1 };
}

function endOf({ harm, relapses }: Episode): number {
  return harm.tick + Math.min(PAUSE_TICKS.min * 2 ** relapses, PAUSE_TICKS.max);
}

function verdictOf(episode: Episode | null, tick: number): Verdict | null {
  if (episode === null || tick >= endOf(episode)) return null;
  const { harm, relapses, since } = episode;
  if (relapses > 0) {
    return {
      cause: harm.cause,
      reason: `${harm.reason}, in ${relapses + 1} trials`,
      isRepeated: true,
    };
  }
  // `isRepeated` makes `walrus cli check` fail. Set it only if faults have continued for
  // `STALL.ticks` since the node was declared impaired. A few more faults are normal at first,
  // because appends are still in flight and clients need time to move to other nodes.
  return { cause: harm.cause, reason: harm.reason, isRepeated: harm.tick - since >= STALL.ticks };
}

/**
 * Decides which nodes are impaired because of faulty network links. The links are retested
 * continually, so these verdicts end with the fault, and need no expiry time.
 *
 * No node is blamed unless some link in the cluster has passed a speed test. If all links are slow,
 * the busiest node's links fail first, although it is no worse than the others. The exception is a
 * node that has no report from any peer. It blames nodes even without a fast link, but such
 * verdicts don't fail `walrus cli check`.
 */
function judgeLinks(
  { reports, tick }: Samples,
  last: Judgment | null,
): { verdicts: Map<number, Verdict>; blamedSince: Map<number, number> } {
  const hasPromptLink = reports.values().some(({ promptBytes }) => promptBytes > 0);
  const certain = blameLinks(reports, false);
  const verdicts = new Map<number, Verdict>();
  const blamedSince = new Map<number, number>();
  if (!hasPromptLink && reports.size > 1) return { verdicts, blamedSince };
  for (const [id, reason] of blameLinks(reports, true)) {
    const since = last?.blamedSince.get(id) ?? tick;
    blamedSince.set(id, since);
    const hasLasted = tick - since >= LASTING_TICKS;
    if (hasLasted || certain.has(id)) {
      const cause = certain.has(id) ? "links" : "network";
      verdicts.set(id, { cause, reason, isRepeated: hasLasted && hasPromptLink });
    }
  }
  return { verdicts, blamedSince };
}
