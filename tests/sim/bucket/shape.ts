/**
 * Derives the configuration of a cluster with a bucket from the seed. All backup intervals are
 * scaled down to fractions of a second: the minute between cycles, the one-hour cycle timeout, the
 * day between sweeps, and the week of retention.
 *
 * @module
 */

import { drawShape } from "../draw_shape.ts";
import { LIGHT_STORAGE, type Shape } from "../shape.ts";
import type { SeededRandom } from "../world/mod.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

/**
 * The scenarios with a bucket. `restores` is the number of restores at random times, besides the
 * final one.
 */
export const BUCKET_SCENARIOS = {
  /** The restored cluster has three nodes, and is itself restored. */
  bucket: { faultPhaseMs: 8000, restores: 6, isBrief: false },
  /** A short variant, for runs of thousands of seeds. */
  briefBucket: { faultPhaseMs: 1500, restores: 1, isBrief: true },
  /** A short variant with added nodes and heavy background work (`aging.ts`). */
  aging: { faultPhaseMs: 1300, restores: 1, isBrief: true },
} as const;

/** One of {@link BUCKET_SCENARIOS}. */
export type BucketScenarioName = keyof typeof BUCKET_SCENARIOS;

/** Whether a scenario is one of {@link BUCKET_SCENARIOS}. */
export function isBucketScenario(name: string): name is BucketScenarioName {
  return name in BUCKET_SCENARIOS;
}

/** Generates a random cluster configuration, including node faults. */
export function drawBucketShape(random: SeededRandom, scenario: BucketScenarioName): Shape {
  const { faultPhaseMs, isBrief } = BUCKET_SCENARIOS[scenario];
  const drawn = drawShape(random, { scenario: "briefTransactions" });
  const nodes = isBrief ? 3 : random.pick([3, 3, 4]);
  const shape: Shape = {
    ...drawn,
    nodes,
    faultPhaseMs,
    storage: LIGHT_STORAGE,
    maxSegmentEntries: random.pick([6, 10, 25]),
    monitorCheckMs: 300,
    thinkMsMax: 200,
    diskLatencyMs: { min: 0.2, max: 3 },
    faultEveryMs: random.pick(isBrief ? [300, 600] : [600, 1500]),
    faults: { ...drawn.faults, blockRaft: 2, ...(nodes > 3 && { replaceNode: 2 }) },
    bucket: { everyMs: random.pick([150, 250]), keepMs: random.pick([400, isBrief ? 600 : 3000]) },
    bucketBounds: {
      cycleMsMax: isBrief ? 400 : random.pick([400, 1500]),
      sweepEveryMs: random.pick([400, isBrief ? 700 : 2000]),
      silentMs: random.pick([500, 60_000]),
      pieceBytes: random.pick([400, MIB]),
      sharedBytes: random.pick([1000, MIB]),
      blockBytes: random.pick([300, 20_000]),
      foldEntriesMin: random.pick([2, 2, 3]),
      manifestSegmentsMax: random.pick([3, 5, 1000]),
    },
  };
  return scenario === "aging" ? withAging(shape, random) : shape;
}

/**
 * Adds nodes, and makes moves, folds and checkpoints frequent. Slows the clients down to keep a
 * seed cheap.
 */
function withAging(shape: Shape, random: SeededRandom): Shape {
  const lateNodes = random.pick([1, 1, 1, 1, 1, 2]);
  const journalBytes = random.pick([4, 8, 16]) * KIB;
  return {
    ...shape,
    nodes: shape.nodes + lateNodes,
    lateNodes,
    moveBytesPerSecond: random.pick([5000, 1e6]),
    maxSegmentEntries: random.pick([4, 6, 10]),
    monitorCheckMs: 250,
    thinkMsMax: 400,
    faultEveryMs: random.pick([250, 500]),
    restartMsMax: 300,
    bucket: { everyMs: 250, keepMs: 400 },
    faults: { ...shape.faults, crashOne: 6, blackout: 1 },
    storage: {
      ...shape.storage,
      checkpointEveryJournalBytesMin: journalBytes,
      checkpointEveryJournalBytes: journalBytes,
    },
  };
}
