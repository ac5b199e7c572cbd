import assert from "node:assert/strict";
import { type Command, type MetadataState, openSegmentOf } from "../../metadata/mod.ts";
import { creation, sealing, stateAfter } from "../../../tests/helpers/metadata/mod.ts";
import { isOverloadedLeader, LeaderMoves } from "./leader_moves.ts";

/** More iterations than any of these clusters needs. */
const PASSES_MAX = 100;

/** Topics with a partition for each of these leaders. */
function creations(topics: readonly (readonly number[])[]): Command[] {
  return topics.map((leaders, i) => {
    const partitions = leaders.map((leader) => ({ leader, replicas: [leader] }));
    return creation([1], { topic: `t${i}`, partitions });
  });
}

/** Topics with one partition each. */
function single(leaders: readonly number[]): number[][] {
  return leaders.map((leader) => [leader]);
}

function repeat<T>(count: number, item: T): T[] {
  return Array.from({ length: count }, () => item);
}

/** A node with its own, possibly stale, metadata. */
class Node {
  readonly state: MetadataState;
  #applied = 0;
  #isWithinTopics = true;

  constructor(readonly id: number, commands: readonly Command[]) {
    this.state = stateAfter(commands);
  }

  learn(log: readonly Command[], until: number): void {
    for (; this.#applied < until; this.#applied++) {
      assert.ok(this.state.apply(log[this.#applied]!, []).ok);
    }
  }

  /** Returns the seal commands with which this node would transfer partitions now. */
  plan(available: readonly number[], movesMax: number): Command[] {
    const { id: node, state } = this;
    const { leads } = state;
    const isCrossTopic = !this.#isWithinTopics && isOverloadedLeader(node, { available, leads });
    const moves = new LeaderMoves({ node, available, leads, isCrossTopic, movesMax });
    const seals = [...state.partitions.values()].flatMap((partition) => {
      const { leader, number } = openSegmentOf(partition);
      const next = leader === node ? moves.nextLeaderOf(partition) : null;
      if (next === null) return [];
      const place = { partition: partition.name, nextLeader: next, nextReplicas: [next] };
      return [sealing(number, 0, place)];
    });
    this.#isWithinTopics = moves.isWithinTopics;
    return seals;
  }
}

/**
 * All nodes plan concurrently until nothing moves. The nth node lacks the last n × `behind` changes
 * of the previous iteration. Returns the number of moved partitions and the cluster's metadata.
 */
function settle(
  topics: readonly (readonly number[])[],
  { nodes, behind = 0, movesMax = Infinity }: { nodes: number; behind?: number; movesMax?: number },
): { moves: number; passes: number; state: MetadataState; leads: number[] } {
  const commands = creations(topics);
  const state = stateAfter(commands);
  const available = Array.from({ length: nodes }, (_, i) => i + 1);
  const views = available.map((id) => new Node(id, commands));
  const log: Command[] = [];
  // Balancing across all topics starts only in the second iteration.
  for (let passes = 0, quiet = 0; passes < PASSES_MAX; passes++) {
    const seals = views.flatMap((view) => view.plan(available, movesMax));
    // A segment can be sealed only once, even by a node with stale metadata.
    const moved = seals.filter((seal) => state.apply(seal, []).ok);
    log.push(...moved);
    quiet = moved.length > 0 ? 0 : quiet + 1;
    if (quiet === 3) {
      const leads = available.map((id) => state.leads.of(id));
      return { moves: log.length, passes, state, leads };
    }
    const lack = quiet > 0 ? 0 : behind;
    views.forEach((view, i) => view.learn(log, Math.max(0, log.length - i * lack)));
  }
  throw new Error(`it still moves partitions: ${available.map((id) => state.leads.of(id))}`);
}

for (const behind of [0, 1, 5]) {
  const when = behind === 0 ? "" : `, with metadata that is ${behind} changes old or more`;

  Deno.test(`LeaderMoves spreads one node's partitions with the minimum number of moves${when}`, () => {
    for (const nodes of [3, 5]) {
      const share = Math.ceil(12 / nodes);
      const topic = settle([repeat(12, 1)], { nodes, behind });
      assert.ok(Math.max(...topic.leads) === share && Math.min(...topic.leads) >= share - 1);
      assert.ok(topic.moves <= 12 - share + 1, `${topic.moves} moves`);
      const all = settle(repeat(30, [1]), { nodes, behind });
      assert.deepEqual(all.leads, repeat(nodes, 30 / nodes));
      assert.equal(all.moves, 30 - 30 / nodes);
    }
  });

  Deno.test(`LeaderMoves converges when several nodes plan concurrently${when}`, () => {
    // After a rolling restart of five nodes, the last one leads nothing.
    const four = settle([[1, 1, 1, 2, 2, 2, 3, 3, 3, 4, 4, 4]], { nodes: 5, behind });
    assert.deepEqual([...four.leads].sort(), [2, 2, 2, 3, 3]);
    assert.ok(four.moves <= 3, `${four.moves} moves`);
    const uneven = single([...repeat(24, 1), ...repeat(20, 2), ...repeat(12, 3), ...repeat(4, 4)]);
    const five = settle(uneven, { nodes: 5, behind });
    assert.deepEqual(five.leads, repeat(5, 12));
    assert.equal(five.moves, 20);
  });

  Deno.test(`LeaderMoves balances within topics first, then across all topics${when}`, () => {
    const pairs = settle(repeat(300, [1, 1]), { nodes: 3, behind });
    assert.ok(Math.max(...pairs.leads) <= 221, `${pairs.leads}`);
    assert.ok(pairs.moves <= 420, `${pairs.moves} moves`);
    for (const { leads } of pairs.state.topics.values()) {
      assert.ok([1, 2, 3].every((id) => leads.of(id) <= 1));
    }
  });
}

Deno.test("LeaderMoves balances 10,000 partitions in a few iterations, moving none twice", () => {
  const { leads, moves, passes, state } = settle(repeat(10_000, [1]), { nodes: 3, movesMax: 250 });
  assert.ok(Math.max(...leads) <= 1.1 * 10_000 / 3 + 1, `${leads}`);
  assert.ok(passes > 20 && passes < 35, `${passes} passes`);
  assert.equal(moves, 10_000 - leads[0]!);
  assert.ok([...state.partitions.values()].every(({ segments }) => segments.length <= 2));
});

Deno.test("LeaderMoves ignores small imbalances and internal topics", () => {
  for (const topics of [[1], [1, 1, 2], [...repeat(12, 1), ...repeat(9, 2), ...repeat(9, 3)]]) {
    assert.equal(settle(single(topics), { nodes: 3 }).moves, 0);
  }
  assert.equal(settle([[1, 2, 3, 1, 2, 3, 1]], { nodes: 3 }).moves, 0);
  const available = [1, 2];
  const state = stateAfter(repeat(5, 0).map((_, i) => creation([1], { topic: `$${i}` })));
  const { leads } = state;
  const moves = new LeaderMoves({
    node: 1,
    available,
    leads,
    isCrossTopic: true,
    movesMax: 9,
  });
  for (const partition of state.partitions.values()) {
    assert.equal(moves.nextLeaderOf(partition), null);
  }
});
