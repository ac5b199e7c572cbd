import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { silentLogger } from "../../../world/mod.ts";
import { TURN_MS } from "../../../world/scheduler.ts";
import { BackgroundJobs } from "../../common/mod.ts";
import type { PartitionInfo } from "../../metadata/mod.ts";
import type { BackupContext } from "./backup_calls.ts";
import { Tiers } from "./tiers.ts";

Deno.test("Tiers yields to the event loop between attempts that fail without I/O", async () => {
  /** Each attempt takes one millisecond. */
  let attempts = 0;
  let attemptsInTurn = 0;
  let attemptsInTurnMax = 0;
  const clock = new class extends SimClock {
    override nowMs(): number {
      return super.nowMs() + attempts;
    }

    override soon(task: () => void): void {
      super.soon(() => {
        attemptsInTurn = 0;
        task();
      });
    }
  }();
  const isGone = () => {
    attempts++;
    attemptsInTurnMax = Math.max(attemptsInTurnMax, ++attemptsInTurn);
    throw new Error("failed immediately");
  };
  const segments = Array.from({ length: 100 }, (_, number) => (
    { number, stored: "old", replicas: [] }
  ));
  const partitions = new Map([["t", fake<PartitionInfo>({ name: "t", segments })]]);
  const tiers = new Tiers(fake<BackupContext>({
    clock,
    clusterId: "new",
    config: { monitorCheckMs: 1000 },
    isRaftLeader: () => true,
    jobs: new BackgroundJobs({ clock, logger: silentLogger }),
    metadata: {
      refresh: () => Promise.resolve(),
      state: { backup: {}, isGone, partitions, topics: new Map() },
    },
    segments: { leaderSegment: () => undefined },
  }));
  tiers.start();
  await clock.runFor(1500);
  tiers.stop();
  assert.equal(attempts, 100);
  assert.ok(attemptsInTurnMax <= 5 * TURN_MS, `${attemptsInTurnMax} attempts in one turn`);
});
