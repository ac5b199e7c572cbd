import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import type { RaftNode } from "../../../raft/mod.ts";
import { silentJobs } from "../../../tests/helpers/silent_jobs.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { type Command, type Metadata, MetadataState, type NodeInfo } from "../../metadata/mod.ts";
import { Membership } from "./membership.ts";

function nodeInfo(id: number): NodeInfo {
  const address = { raftHost: `h${id}`, raftPort: 1, clientHost: `h${id}`, clientPort: 2 };
  return { id, incarnation: `disk-${id}`, nodeEpoch: `nodeEpoch-${id}`, ...address };
}

/** Node 1 of three, the Raft leader. Node 3 is down. */
function setUp(fields: Partial<NodeInfo> = {}) {
  const clock = new SimClock();
  const state = new MetadataState();
  const apply = (command: Command) => assert.ok(state.apply(command, []).ok);
  for (const id of [1, 2, 3]) apply({ kind: "registerNode", ...nodeInfo(id) });
  const lines: string[] = [];
  const log = (level: string, message: string, fields: unknown) =>
    lines.push(`${level} ${message} ${JSON.stringify(fields)}`);
  const config = { voters: [1, 2, 3], learners: [] as number[] };
  const progress = new Map<number, { match: number; recentlyActive: boolean }>();
  const promoted: number[] = [];
  let isWanted = () => false;
  const raft = {
    isLeader: true,
    status: { leader: 1, config, progress, committed: 100 },
    promote: (id: number, options: { isWanted?: () => boolean }) => {
      promoted.push(id);
      isWanted = options.isWanted!;
      config.learners = config.learners.filter((learner) => learner !== id);
      return Promise.resolve();
    },
    replaceVoters: ({ demote }: { demote: readonly number[] }) => {
      config.voters = config.voters.filter((id) => !demote.includes(id));
      return Promise.resolve();
    },
  };
  const silent = new Map<number, number>([[3, 60_000]]);
  const membership = new Membership({
    jobs: silentJobs(clock),
    raft: fake<RaftNode>(raft),
    metadata: fake<Metadata>({
      state,
      propose: (command: Command) => Promise.resolve(apply(command)),
    }),
    clock,
    logger: fake({ log }),
    self: { ...nodeInfo(1), ...fields },
    silentMs: (node) => silent.get(node) ?? 0,
    findPeers: () => Promise.resolve(),
  });
  const isVoteWanted = () => isWanted();
  return { clock, state, apply, lines, silent, membership, raft, promoted, isVoteWanted };
}

Deno.test("Membership logs once for each node that is declared lost", () => {
  const { apply, lines, membership } = setUp();
  apply({ kind: "declareNodeLost", id: 3 });
  for (let i = 0; i < 3; i++) membership.nodesChanged();
  assert.deepEqual(lines, [
    'warn a node was declared lost: STATE lists the segments with possible data loss (may_have_lost) {"lostNode":3}',
  ]);
});

Deno.test("Membership doesn't promote a dead learner that had caught up", async () => {
  const { apply, membership, clock, raft, promoted, isVoteWanted } = setUp();
  apply({ kind: "registerNode", ...nodeInfo(4) });
  raft.status.config.learners.push(4);
  const learner = { match: 100, recentlyActive: false };
  raft.status.progress.set(4, learner);
  membership.start();
  await clock.runFor(10_000);
  assert.deepEqual(promoted, []);
  learner.recentlyActive = true;
  await clock.runFor(1000);
  assert.deepEqual(promoted, [4]);
  assert.ok(isVoteWanted());
  apply({ kind: "drainNode", id: 4 });
  assert.ok(!isVoteWanted(), "it is removed while its promotion waits");
  membership.stop();
});

Deno.test("Membership demotes a voter in a zone with half the votes, unless another voter is down or stalled", async () => {
  const { apply, clock, membership, raft, silent } = setUp({ zone: "a" });
  for (const [i, zone] of [..."abca"].entries()) {
    apply({ kind: "registerNode", ...nodeInfo(i + 1), zone });
  }
  raft.status.config.voters.push(4);
  const third = { match: 100, recentlyActive: true };
  raft.status.progress.set(2, { ...third }).set(3, third);
  membership.start();
  await clock.runFor(10_000);
  assert.deepEqual(raft.status.config.voters, [1, 2, 3, 4]);
  silent.clear();
  third.match = 99;
  await clock.runFor(10_000);
  assert.deepEqual(
    raft.status.config.voters,
    [1, 2, 3, 4],
    "node 3 is in contact but writes nothing",
  );
  third.match = 100;
  await clock.runFor(1000);
  assert.deepEqual(raft.status.config.voters, [1, 2, 3]);
  membership.stop();
});
