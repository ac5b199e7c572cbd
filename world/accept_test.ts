import assert from "node:assert/strict";
import { acceptAll, networkOf, PendingConnections } from "./accept.ts";
import { sleep } from "./clock.ts";
import { type Logger, silentLogger } from "./logger.ts";
import type { Connection, Listener } from "./network.ts";
import { SimClock } from "../tests/sim/world/mod.ts";

/** Duration of a system call, in milliseconds. */
const CALL_MS = 0.01;

class FakeConnection implements Connection {
  isClosed = false;
  constructor(readonly remote: string) {}
  read = () => Promise.resolve(null);
  write = () => Promise.resolve();
  close = () => {
    this.isClosed = true;
  };
}

Deno.test("acceptAll() retries when the process has no file descriptors, and logs that once", async () => {
  const clock = new SimClock();
  const lines: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    log: (_level, message) => {
      lines.push(message);
    },
  };
  const client = new FakeConnection("a:1");
  let tries = 0;
  let hasDescriptors = false;
  const listener: Listener = {
    address: { host: "n1", port: 8080 },
    accept: async () => {
      await sleep(clock, CALL_MS);
      tries++;
      if (!hasDescriptors) throw new Error("too many open files");
      return served.length === 0 ? client : null;
    },
    close: () => {},
  };
  const served: Connection[] = [];
  const accepting = acceptAll(
    listener,
    { clock, logger, who: "clients" },
    (one) => served.push(one),
  );
  await clock.runFor(1000);
  assert.ok(tries >= 2 && tries <= 20, `${tries} tries`);
  assert.deepEqual(lines, ["failed to accept connections from clients; retrying"]);
  hasDescriptors = true;
  await clock.settle(accepting);
  assert.deepEqual(served, [client]);
});

Deno.test("acceptAll() logs descriptor exhaustion once per minute, even if some accepts succeed", async () => {
  const clock = new SimClock();
  const lines: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    log: (_level, message) => {
      lines.push(message);
    },
  };
  let tries = 0;
  const listener: Listener = {
    address: { host: "n1", port: 8080 },
    accept: async () => {
      await sleep(clock, CALL_MS);
      if (clock.nowMs() > 90_000) return null;
      if (tries++ % 2 === 0) return new FakeConnection("a:1");
      throw new Error("too many open files");
    },
    close: () => {},
  };
  const accepting = acceptAll(listener, { clock, logger, who: "clients" }, () => {});
  await clock.runFor(100_000);
  await accepting;
  assert.deepEqual(lines, Array(2).fill("failed to accept connections from clients; retrying"));
});

Deno.test("acceptAll() accepts a large backlog in a few turns, and yields in between", async () => {
  const clients = 1500;
  const clock = new SimClock();
  let served = 0;
  const listener: Listener = {
    address: { host: "n1", port: 8080 },
    accept: () => Promise.resolve(served < clients ? new FakeConnection("a:1") : null),
    close: () => {},
  };
  let rounds = 0;
  clock.soon = (task) => {
    clock.after(0, () => (rounds++, task()));
  };
  const options = { clock, logger: silentLogger, who: "clients" };
  await clock.settle(acceptAll(listener, options, () => {
    served++;
  }));
  assert.equal(served, clients);
  assert.ok(rounds >= 100 && rounds <= 200, `${rounds} rounds`);
});

Deno.test("PendingConnections closes the oldest connection of the host that has the most", () => {
  const pending = new PendingConnections(4);
  const [other, ...flood] = ["[::1]:9", "b:1", "b:2", "b:3", "b:4", "b:5"].map((remote) =>
    new FakeConnection(remote)
  );
  for (const connection of [other!, ...flood]) pending.add(connection);
  assert.deepEqual(flood.map(({ isClosed }) => isClosed), [true, true, false, false, false]);
  assert.ok(!other!.isClosed);
  assert.equal(pending.count, 4);
  for (const connection of [other!, other!, ...flood]) pending.delete(connection);
  assert.equal(pending.count, 0);
  assert.equal(pending.closeOne(), false);
});

Deno.test("networkOf() returns the /64 prefix of an IPv6 address, and other hosts unchanged", () => {
  const hosts = [
    ["10.0.0.7", "10.0.0.7"],
    ["db1.example", "db1.example"],
    ["[::ffff:10.0.0.7]", "[::ffff:10.0.0.7]"],
    ["[2001:db8:0:2:3:4:5:6]", "2001:db8:0:2::/64"],
    ["[2001:0db8::1]", "2001:db8:0:0::/64"],
    ["[2001:db8::2:3:4:5:6]", "2001:db8:0:2::/64"],
    ["[::1]", "0:0:0:0::/64"],
    ["[fe80::]", "fe80:0:0:0::/64"],
  ];
  for (const [host, network] of hosts) assert.equal(networkOf({ remote: `${host}:1` }), network);
});
