/**
 * `deno task benchmarks raft-processes`: measures throughput, idle CPU and failover time of three Raft processes.
 *
 * @module
 */

// deno-lint-ignore-file no-console
import { cpuTimeUsOf } from "../../tests/process_usage.ts";
import { pause, ProcessGroup } from "../../tests/raft_real/mod.ts";

const ROUNDS = 10;
const IDLE_MS = 20_000;

async function untilLeader(group: ProcessGroup, startMs: number): Promise<number> {
  while (group.leader() === undefined) await pause(2);
  return performance.now() - startMs;
}

const group = await ProcessGroup.start({ size: 3, snapshotEntries: 10_000 });
try {
  await pause(2000);
  const usedUs = () => group.ids.map((id) => cpuTimeUsOf(group.pid(id)));
  const idleStartUs = usedUs();
  await pause(IDLE_MS);
  const idle = usedUs().map((us, i) => `${((us - idleStartUs[i]!) / 10 / IDLE_MS).toFixed(2)} %`);
  console.log(`idle CPU, share of a core: ${idle.join(", ")}`);

  for (const clients of [1, 16, 64, 256]) {
    const load = await group.ask(group.leader()!, { op: "load", clients, seconds: 5 }, 30_000);
    console.log(`${clients} clients on the leader:`, JSON.stringify(load));
  }

  const failovers: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    await pause(1500);
    const leader = group.leader()!;
    await group.kill(leader);
    failovers.push(Math.round(await untilLeader(group, performance.now())));
    await group.startMember(leader, { bootstrap: false });
  }
  console.log(`new leader after kill -9, ms: ${failovers.join(" ")}`);

  const starts: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    await Promise.all(group.ids.map((id) => group.kill(id)));
    await Promise.all(group.ids.map((id) => group.startMember(id, { bootstrap: false })));
    starts.push(Math.round(await untilLeader(group, performance.now())));
  }
  console.log(`first leader after three nodes have started, ms: ${starts.join(" ")}`);
} finally {
  await group.stop();
}
