import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { type Connection, type Network, sleep } from "../../world/mod.ts";
import { OutcomeUnknownError } from "../common/errors.ts";
import { Bench, TIMEOUT_MS } from "../../tests/helpers/client/client_bench.ts";

const READ_MS = 1000;
const READ_BYTES = 50_000;

/** Returns the members that a wrapper delegates unchanged. */
function ofConnection(connection: Connection): Omit<Connection, "read"> {
  return {
    remote: connection.remote,
    write: (bytes) => connection.write(bytes),
    close: () => connection.close(),
  };
}

/**
 * Returns a fixture with these messages in topic `t`, and a client that reads slowly until
 * `link.isStuck` is set.
 */
async function setUp(messages: readonly Uint8Array[]) {
  const bench = await Bench.make();
  const { clock } = bench;
  const link = { isStuck: false };
  const wires = bench.network.host("client");
  const network: Pick<Network, "connect"> = {
    connect: async (address, options) => {
      const connection = await wires.connect(address, options);
      const read = async (space: Uint8Array) => {
        do await sleep(clock, READ_MS); while (link.isStuck);
        return await connection.read(space.subarray(0, READ_BYTES));
      };
      return { ...ofConnection(connection), read };
    },
  };
  for (const node of bench.nodes) node.topics.set("t", { messages: [...messages], cursor: 0 });
  const client = await bench.connect({ network, timeoutMs: 10_000 });
  const settle = <T>(promise: Promise<T>) => clock.settle(promise, { maxMs: 60_000 });
  return { clock, client, link, settle };
}

Deno.test("WalrusClient doesn't time out while a response is arriving", async () => {
  const { clock, client, link, settle } = await setUp(
    Array(2).fill(new Uint8Array(40 * READ_BYTES)),
  );
  const get = () => settle(client.get("t"));
  const startMs = clock.nowMs();
  strictEqual((await get())!.length, 40 * READ_BYTES);
  strictEqual(Math.round((clock.nowMs() - startMs) / READ_MS) > 30, true);
  const stuck = get();
  clock.after(5 * READ_MS, () => link.isStuck = true);
  await rejects(stuck, OutcomeUnknownError);
});

Deno.test("WalrusClient.get() loses no message that is queued behind slow responses", async () => {
  const lengths = Array.from({ length: 10 }, (_, i) => 3 * READ_BYTES + i);
  const { client, settle } = await setUp(lengths.map((length) => new Uint8Array(length)));
  const messages = await settle(Promise.all(lengths.map(() => client.get("t"))));
  deepStrictEqual(messages.map((message) => message?.length), lengths);
});

Deno.test("WalrusClient.get() loses no message if the process is paused past the deadline", async () => {
  const bench = await Bench.make();
  const { clock } = bench;
  bench.a.topics.set("t", { messages: [new Uint8Array(1)], cursor: 0 });
  let isStill = false;
  const late: (() => void)[] = [];
  const wires = bench.network.host("client");
  const client = await bench.connect({
    clock: {
      nowMs: () => clock.nowMs(),
      wallMs: () => clock.wallMs(),
      soon: (task) => clock.soon(task),
      scheduler: clock.scheduler,
      after: (delayMs, task) => clock.after(delayMs, () => isStill ? late.push(task) : task()),
    },
    network: {
      connect: async (address, options) => {
        const connection = await wires.connect(address, options);
        const read = async (space: Uint8Array) => {
          const count = await connection.read(space);
          while (isStill) await sleep(clock, 1);
          return count;
        };
        return { ...ofConnection(connection), read };
      },
    },
  });
  const message = bench.run(client.get("t"));
  isStill = true;
  clock.after(5 * TIMEOUT_MS, () => {
    isStill = false;
    for (const task of late) task(); // timers run first
  });
  deepStrictEqual(await message, new Uint8Array(1));
});
