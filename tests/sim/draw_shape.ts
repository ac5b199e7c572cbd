/**
 * Generates the shape (the parameters) of a simulation from its seed.
 *
 * @module
 */

import type { FsyncPolicy } from "../../storage/mod.ts";
import { bypassLimits, TINY_LIMITS } from "../helpers/storage/tiny_limits.ts";
import { type FaultScenarioName, ON_DEMAND, SCENARIOS } from "./seeded/scenarios.ts";
import type { FaultName, Shape } from "./shape.ts";
import type { SeededRandom } from "./world/mod.ts";

const MIB = 1024 * 1024;

const USUAL_FAULTS: Readonly<Partial<Record<FaultName, number>>> = {
  killOne: 4,
  crashOne: 6,
  killSome: 2,
  crashAll: 1,
  pause: 4,
  partition: 4,
  isolate: 3,
  oneWay: 3,
  partial: 3,
  stall: 3,
  ambush: 8,
  failSync: 1,
  failWrite: 1,
  fillDisk: 1,
  stopGracefully: 2,
  jumpWall: 1,
  resetLinks: 1,
  firewall: 3,
  refuseNew: 1,
  slowNetwork: 1,
  blockRaft: 2,
  slowClock: 2,
  isolateWriter: 2,
  forgetWrites: 1,
  replaceNode: 1,
  loseDisk: 1,
  blackout: 1,
  rollingRestart: 1,
};

/** Generates random simulation parameters, and applies the scenario if one is given. */
export function drawShape(
  random: SeededRandom,
  options: { scenario: FaultScenarioName | null },
): Shape {
  const nodes = random.pick([3, 3, 3, 4, 5]);
  const slow = random.chance(0.25);
  const lateNodes = random.chance(0.2) ? 1 + random.below(nodes - 1) : 0;
  const durability = random.pick<FsyncPolicy>(["each", "each", "each", "each", "none", { ms: 20 }]);
  const names = (Object.keys(SCENARIOS) as FaultScenarioName[]).filter((name) =>
    !ON_DEMAND.has(name)
  );
  const usesScenario = random.chance(0.4);
  const drawn = random.pick(names);
  const scenario = options.scenario ?? (usesScenario ? drawn : null);
  const topics = random.chance(0.3) ? ["t", "u"] : ["t"];
  const shape: Shape = {
    nodes,
    // A cluster that starts with one node can't survive the loss of unsynced messages.
    lateNodes: durability === "each" ? lateNodes : 0,
    replicationFactor: random.pick([1, 2, 3, 3, 3, 3, 3]),
    durability,
    maxSegmentEntries: 5 + random.below(46),
    maxSegmentBytes: random.chance(0.2) ? 600 : MIB,
    monitorCheckMs: random.pick([300, 1000, 10_000]),
    // Longer than the entire fault phase. Some scenarios use a shorter value.
    balanceAfterMs: 60_000,
    moveBytesPerSecond: random.fork("moves").pick([undefined, undefined, 5000, 5000, 1e6]),
    raftSnapshotEntries: random.pick([15, 40, 200, 10_000]),
    // Larger probes than in TINY_LIMITS. Otherwise a recovery takes seconds of simulated time.
    storage: {
      ...TINY_LIMITS,
      ...(options.scenario === null && bypassLimits(random.fork("bypass"))),
      batchBytesMax: MIB,
      recoveryProbeBytes: 4096,
    },
    reserve: null,
    messageBytes: random.pick([300, 2000, MIB]),
    topics,
    settings: topics.map(() => random.chance(0.2) ? drawRetention(random) : ""),
    hasBackgroundLoad: true,
    producers: 1 + random.below(4),
    batchChance: random.pick([0, 0.1, 0.3]),
    batchEntriesMax: random.pick([2, 3, 8]),
    consumers: random.below(4),
    readers: random.pick([0, 0, 1, 2]),
    // These clients are expensive, so they run at full speed only in some seeds without a scenario.
    kafkaProducers: options.scenario === null && !usesScenario
      ? random.fork("idempotent").pick([0, 0, 1])
      : 0,
    groupMembers: 0,
    groupProtocol: random.fork("group").pick(["classic", "consumer"] as const),
    tombstoneMs: null,
    keyBytes: random.fork("keys").pick([600, MIB]),
    hasTransactions: false,
    hasQueues: false,
    producersEveryBytes: random.fork("tables").pick([300, 3000]),
    trimEveryMs: random.pick([0, 0, 400, 2000]),
    recreated: random.chance(0.25)
      ? { topic: topics.at(-1)!, everyMs: random.pick([600, 2500]) }
      : null,
    isEmptied: random.chance(0.2),
    depthMax: 1 + random.below(6),
    isPipelined: options.scenario === null && !usesScenario &&
      random.fork("pipelined").chance(0.5),
    valueBytesMax: random.pick([16, 40, 400]),
    thinkMsMax: random.pick([15, 45, 100]),
    latencyMs: slow ? { min: 0.2, max: 12 } : { min: 0.05, max: 0.6 },
    diskLatencyMs: random.pick([
      { min: 0.05, max: 0.4 },
      { min: 0.1, max: 3 },
      { min: 0.5, max: 6 },
    ]),
    clockRates: Array.from({ length: nodes }, () => random.between(0.95, 1.05)),
    faults: USUAL_FAULTS,
    restartMsMax: random.pick([100, 3000, 3000]),
    faultPhaseMs: 3_000 + random.below(5_500),
    faultEveryMs: random.pick([150, 500, 1500]),
    mustNotFail: false,
    exceedsFaultTolerance: false,
    losesMinority: options.scenario === null && random.fork("minority").chance(0.3),
    ...(scenario && copyOf(SCENARIOS[scenario])),
  };
  // Several clients, so that their batches are coalesced.
  if (shape.isPipelined) shape.kafkaProducers *= 3;
  // Deleting a topic causes client errors, and deleted messages can't be distinguished from lost
  // ones.
  if (shape.mustNotFail || shape.exceedsFaultTolerance) shape.recreated = null;
  if (shape.exceedsFaultTolerance) {
    const nothing = { trimEveryMs: 0, settings: [], isEmptied: false, kafkaProducers: 0 };
    // The checks of idempotent producers, groups and transactions allow no loss.
    Object.assign(shape, nothing, { hasBackgroundLoad: false });
  }
  return shape;
}

function drawRetention(random: SeededRandom): string {
  return random.pick([
    `retention.messages=${5 + random.below(60)}`,
    `retention.bytes=${100 + random.below(3000)}`,
    `retention.ms=${200 + random.below(3000)}`,
    `retention.messages=${5 + random.below(60)} retention.ms=${200 + random.below(3000)}`,
  ]);
}

/** Copies a scenario, because a simulation may modify its shape. */
function copyOf(scenario: Readonly<Partial<Shape>>): Partial<Shape> {
  return structuredClone(scenario);
}
