import assert from "node:assert/strict";
import { MemberError, pause, ProcessGroup } from "./mod.ts";

const COMMANDS = 500;
const LEADER_LIVES_MS = 2000;
const DURATION_MS = 30_000;
/** Minimum number of leader kills. On a slow host the test runs longer to reach it. */
const KILLS_MIN = 7;
const CATCH_UP_MS = 120_000;
const CLIENTS = 4;

/** Proposes a topic's creation, and retries until a leader confirms it. */
async function create(group: ProcessGroup, topic: string): Promise<void> {
  while (true) {
    const leader = group.leader();
    if (leader === undefined) {
      await pause(10);
      continue;
    }
    try {
      await group.ask(leader, { op: "propose", topic, timeoutMs: 2000 }, 3000);
      return;
    } catch (error) {
      if (!(error instanceof MemberError)) throw error;
      await pause(10);
    }
  }
}

Deno.test("Five Raft processes each apply every command once while leaders are killed every two seconds", async () => {
  // A low snapshot threshold, so that snapshots are taken during the test.
  const group = await ProcessGroup.start({ size: 5, snapshotEntries: 150 });
  try {
    const endMs = Date.now() + DURATION_MS;
    let kills = 0;
    const restarts: Promise<void>[] = [];
    const restart = async (id: number) => {
      await pause(300);
      await group.startMember(id, { bootstrap: false });
    };
    const killer = (async () => {
      while (Date.now() < endMs || kills < KILLS_MIN) {
        await pause(LEADER_LIVES_MS);
        const leader = group.leader();
        if (leader === undefined) continue;
        await group.kill(leader);
        kills++;
        restarts.push(restart(leader));
      }
      await Promise.all(restarts);
    })();
    let next = 0;
    const clients = Array.from({ length: CLIENTS }, async () => {
      while (next < COMMANDS) {
        const topic = `topic-${next++}`;
        await create(group, topic);
        // Spread the commands over the whole test, so that some are in flight during a kill.
        const share = DURATION_MS / COMMANDS * CLIENTS;
        await pause(2 * share * Math.random());
      }
    });
    await Promise.all([killer, ...clients]);
    await create(group, "last");
    const applied = Math.max(
      ...await Promise.all(group.ids.map(async (id) => (await group.state(id)).applied)),
    );
    const states = await Promise.all(group.ids.map(async (id) => {
      const waitEndMs = Date.now() + CATCH_UP_MS;
      while (true) {
        const state = await group.state(id);
        if (state.applied >= applied) return state;
        assert.ok(Date.now() < waitEndMs, `node ${id} lags at ${state.applied} of ${applied}`);
        await pause(20);
      }
    }));
    for (const state of states) {
      assert.equal(state.topics, COMMANDS + 1);
      assert.deepEqual(state.createdTwice, []);
      assert.equal(state.digest, states[0]!.digest);
    }
  } finally {
    await group.stop();
  }
});
