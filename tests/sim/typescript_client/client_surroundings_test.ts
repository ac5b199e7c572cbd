/**
 * Produces through seeded surroundings. A call that resolves must be stored once, at its offset,
 * and in call order for its partition.
 */

import assert from "node:assert/strict";
import { OutcomeUnknownError, WalrusClient } from "../../../client/mod.ts";
import { ProducerTable } from "../../../server/replication/segment/producer_table.ts";
import { sleep } from "../../../world/mod.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { SeededRandom } from "../world/mod.ts";
import { type ClientCluster, clientCluster } from "./client_cluster.ts";
import { drawSurroundings, Front } from "./surroundings.ts";

const ROUNDS = 4;
/** The number of calls of a burst, and the size of each. */
const BURSTS = [[1, 10], [30, 100], [6, 40_000], [8, 300_000]] as const;

interface Call {
  readonly id: number;
  readonly partition: number;
  readonly outcome: number | Error;
}

/**
 * After `forget()`, each leader drops its producers before its next batch, as after an idle day.
 */
function forgetfulLeaders(): Disposable & { forget(): void; remember(): void } {
  const { accept } = ProducerTable.prototype;
  let forgotten: WeakSet<ProducerTable> | null = null;
  ProducerTable.prototype.accept = function (batch, arrival) {
    if (forgotten?.has(this) === false) this.expire(arrival.nowMs + 25 * 3_600_000);
    forgotten?.add(this);
    return accept.call(this, batch, arrival);
  };
  return {
    forget: () => forgotten = new WeakSet(),
    remember: () => forgotten = null,
    [Symbol.dispose]: () => ProducerTable.prototype.accept = accept,
  };
}

async function assertExact(
  { client }: ClientCluster,
  { calls, isDefinite }: { calls: readonly Call[]; isDefinite: boolean },
): Promise<void> {
  const messages = await Array.fromAsync(client.tail("t", { from: "earliest", follow: false }));
  const ids = messages.map((message) => Number(message.text()));
  assert.equal(new Set(ids).size, ids.length, `a message is stored twice: ${ids}`);
  const lastOffsets = new Map<number, number>();
  for (const { id, outcome, partition } of calls) {
    const message = messages[ids.indexOf(id)];
    if (typeof outcome !== "number") {
      const mayBeStored = outcome instanceof OutcomeUnknownError || !isDefinite;
      assert.ok(mayBeStored || message === undefined, `${id} is stored despite ${outcome}`);
      continue;
    }
    assert.deepEqual([message?.partition, message?.offset], [partition, outcome], `call ${id}`);
    assert.ok(outcome > (lastOffsets.get(partition) ?? -1), `${id} is out of order: ${ids}`);
    lastOffsets.set(partition, outcome);
  }
}

for (const seed of testSeeds(24)) {
  const random = new SeededRandom(seed);
  const shape = drawSurroundings(random);
  const nodes = random.chance(0.5) ? 1 : 3;
  const partitions = 1 + random.below(3);
  const settings = `partitions=${partitions}`;
  const run = async (cluster: ClientCluster) => {
    const { client: admin, clock, machines } = cluster;
    using leaders = forgetfulLeaders();
    const front = new Front(cluster, { random: random.fork("front"), shape });
    await using client = new WalrusClient(front.addresses, { clock, network: front });
    // A proxy that repeats a request may report the error of one copy, and have stored another.
    const isDefinite = shape.front === "nodes" || shape.front === "connections";
    let calls: Call[] = [];
    let nextId = 0;
    let isCalm = shape.lossChance === 0;
    const produce = async (partition: number, lengthBytes: number): Promise<Call> => {
      const id = nextId++;
      const message = { value: `${id}`, headers: { pad: new Uint8Array(lengthBytes) } };
      const outcome = await client.produce(`t/${partition}`, message)
        .then(({ offset }) => offset, (error: Error) => error);
      assert.ok(!isCalm || typeof outcome === "number", `${id} failed without a fault: ${outcome}`);
      return { id, outcome, partition };
    };
    for (let round = 0; round < ROUNDS; round++) {
      const [count, lengthBytes] = BURSTS[random.below(BURSTS.length)]!;
      const isSpread = random.chance(0.3);
      const victim = nodes > 1 && random.chance(0.15) ? machines[random.below(nodes)]! : null;
      if (victim !== null) {
        isCalm = false;
        // The next leader would forget a batch of this burst, which a real one keeps for minutes.
        leaders.remember();
        clock.after(random.between(0, 10), () => victim.kill());
      }
      const burst = Array.from({ length: count }, (_, at) => isSpread ? at % partitions : 0);
      calls.push(...await Promise.all(burst.map((partition) => produce(partition, lengthBytes))));
      // Copies that a proxy has abandoned are stored or rejected by then.
      await sleep(clock, victim === null ? 100 : 6000);
      if (victim !== null) {
        victim.start();
        await sleep(clock, 3000);
      } else if (random.chance(0.35)) leaders.forget();
      else if (random.chance(0.5)) {
        await assertExact(cluster, { calls, isDefinite });
        calls = [];
        await admin.deleteTopic("t");
        await admin.createTopic("t", { partitions });
      }
    }
    await assertExact(cluster, { calls, isDefinite });
  };
  const drawn = JSON.stringify({ nodes, ...shape });
  const name = `produce() is exact behind ${drawn} (seed ${seed})`;
  Deno.test(name, () => clientCluster({ nodes, settings }, run));
}
