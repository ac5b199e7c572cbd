import assert from "node:assert/strict";
import { RAFT_LOG_NAME, RaftNode } from "../../../raft/mod.ts";
import { CorruptionError, openLogStore } from "../../../storage/mod.ts";
import { ListMachine } from "../../../tests/helpers/raft/mod.ts";
import { silentJobs } from "../../../tests/helpers/silent_jobs.ts";
import { corruptText } from "../../../tests/helpers/storage/corrupt_text.ts";
import { SeededRandom, SimClock, SimDrive } from "../../../tests/sim/world/mod.ts";
import { silentLogger as logger } from "../../../world/mod.ts";
import { startRaftLogRepair } from "./raft_log_repair.ts";

/** Returns a running node whose log has a corrupt frame. */
async function setUp() {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const drive = new SimDrive({ clock, random });
  const open = async () => {
    const store = await openLogStore({ disk: drive.mount(), clock, random });
    const stateMachine = new ListMachine();
    const raft = await RaftNode.open({
      id: 1,
      store,
      clock,
      random,
      logger,
      stateMachine,
      send: () => {},
      bootstrap: true,
    });
    await raft.readIndex({ timeoutMs: 5000 });
    const stop = async ({ isClean = true } = {}) => {
      await raft.stop();
      if (isClean) await store.close();
      drive.kill();
    };
    return { raft, store, stateMachine, stop };
  };
  const first = await clock.settle(open());
  await clock.settle(
    first.raft.propose(new TextEncoder().encode("a command"), { timeoutMs: 5000 }),
  );
  await clock.settle(first.stop());
  const node = await clock.settle(open());
  corruptText(drive, "a command");
  return { clock, node, open };
}

Deno.test("RaftNode.open() gives advice for corruption that the store's recovery didn't read", async () => {
  const { clock, node, open } = await setUp();
  await clock.settle(node.stop());
  await assert.rejects(clock.settle(open()), /RaftLogCorruptError.*Move the data directory aside/);
});

Deno.test("startRaftLogRepair() fails until the node can restart", async () => {
  for (const isClean of [true, false]) {
    const { clock, node, open } = await setUp();
    const jobs = silentJobs(clock);
    await assert.rejects(
      clock.settle(node.store.get(RAFT_LOG_NAME)!.read(0, { maxBytes: 1000 })),
      CorruptionError,
    );
    startRaftLogRepair(node.raft, { jobs, checkIntervalMs: 1000 });
    await clock.runFor(1500);
    assert.equal(jobs.report[0]!.state, "failing");
    await clock.runFor(1000);
    assert.equal(jobs.report[0]!.state, "ok");
    jobs.stop();
    await clock.settle(node.stop({ isClean }));
    assert.deepEqual(
      (await clock.settle(open())).stateMachine.snapshot(),
      node.stateMachine.snapshot(),
    );
  }
});
