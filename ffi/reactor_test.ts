import assert from "node:assert/strict";
import { RealClock } from "../world/real/mod.ts";
import { skippable } from "../tests/helpers/world/mod.ts";
import { buildShim, Reactor } from "./mod.ts";

const built = await buildShim();
const clock = new RealClock();
const pauseMs = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

function testReactor(name: string, run: (reactor: Reactor) => void | Promise<void>): void {
  Deno.test({
    ...skippable(`Reactor ${name}`, built.ok ? null : built.reason),
    fn: async () => {
      assert(built.ok);
      const reactor = Reactor.open(built.path, clock);
      try {
        await run(reactor);
      } finally {
        reactor.close();
      }
    },
  });
}

/** An eventfd and the function that signals it. */
function openEvent() {
  const libc = Deno.dlopen("libc.so.6", {
    eventfd: { parameters: ["u32", "i32"], result: "i32" },
    eventfd_write: { parameters: ["i32", "u64"], result: "i32" },
    close: { parameters: ["i32"], result: "i32" },
    usleep: { parameters: ["u32"], result: "i32", nonblocking: true },
  });
  const { eventfd, eventfd_write, close, usleep } = libc.symbols;
  const fd = eventfd(0, 0);
  return {
    fd,
    signal: () => eventfd_write(fd, 1n),
    sleepOnThread: usleep,
    close: () => {
      close(fd);
      libc.close();
    },
  };
}

testReactor("reports each signal of an eventfd that is never read", async (reactor) => {
  const event = openEvent();
  let seen = 0;
  let wake = () => {};
  const unwatch = reactor.watch(event.fd, () => {
    seen++;
    wake();
  });
  await pauseMs(5); // An eventfd is initially writable, which also raises an event.
  for (let round = 0; round < 20; round++) {
    const before = seen;
    const noticed = new Promise<void>((resolve) => wake = resolve);
    event.signal();
    await noticed;
    assert(seen > before);
    if (round % 5 === 0) await pauseMs(10); // Lets the reactor go to sleep.
  }
  unwatch();
  const before = seen;
  event.signal();
  await pauseMs(5);
  assert.equal(seen, before);
  event.close();
});

testReactor("finds the runtime's epoll set", (reactor) => assert(reactor.knowsRuntime));

testReactor("runs tasks, and lets the runtime handle its own events", async (reactor) => {
  const event = openEvent();
  let isOver = false;
  let turns = 0;
  const again = () => {
    turns++;
    if (!isOver) reactor.soon(again);
  };
  again();
  for (let round = 0; round < 10; round++) {
    await event.sleepOnThread(1000);
    await pauseMs(1);
  }
  isOver = true;
  assert(turns > 10);
  await pauseMs(1);
  event.close();
});

testReactor(
  "lets the runtime handle its events even if some are always pending",
  async (reactor) => {
    const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const near = await Deno.connect({ hostname: "127.0.0.1", port: listener.addr.port });
    const far = await listener.accept();
    const byte = new Uint8Array(1);
    const all = new Uint8Array(4096);
    let isOver = false;
    const again = () => {
      const endMs = clock.nowMs() + 1;
      while (clock.nowMs() < endMs) { /* the next timer becomes due */ }
      if (!isOver) reactor.soon(again);
    };
    again();
    // Timers run between the runtime's poll and the reactor's wakeup.
    const timer = setInterval(() => near.write(byte), 1);
    const before = reactor.turns;
    for (let count = 0; count < 50; count++) await far.read(all);
    const turns = (reactor.turns - before) / 50;
    clearInterval(timer);
    isOver = true;
    await pauseMs(2);
    for (const one of [near, far, listener]) one.close();
    assert(turns < 10, `${turns} turns for each event`);
  },
);

testReactor("does no work while idle", async (reactor) => {
  reactor.soon(() => {});
  // A process pause may delay the last turns.
  let before = -1;
  for (let pauses = 0; pauses < 20 && before !== reactor.turns; pauses++) {
    before = reactor.turns;
    await pauseMs(50);
  }
  assert.equal(reactor.turns, before);
});

testReactor("acknowledges a frame's length at once, and nothing else", async ({ sockets }) => {
  const [IPPROTO_TCP, TCP_QUICKACK] = [6, 12];
  const libc = Deno.dlopen("libc.so.6", {
    getsockopt: { parameters: ["i32", "i32", "i32", "buffer", "buffer"], result: "i32" },
    setsockopt: { parameters: ["i32", "i32", "i32", "buffer", "u32"], result: "i32" },
  });
  const port = Int32Array.of(0);
  const listener = sockets.walrus_listen(new TextEncoder().encode("127.0.0.1\0"), port, 60);
  using client = await Deno.connect({ hostname: "127.0.0.1", port: port[0]! });
  let fd = -1;
  for (; fd < 0; await pauseMs(1)) fd = sockets.walrus_accept(listener, new Uint8Array(128));

  /** Receives on a socket that delays its acknowledgements. Returns whether it has stopped that. */
  const isAcknowledged = async ({ bufferBytes, sentBytes }: Record<string, number>) => {
    await client.write(new Uint8Array(sentBytes!));
    for (;; await pauseMs(1)) {
      // The first call sends a pending acknowledgement, whose timer would also end the delay.
      for (const isQuick of [1, 0]) {
        libc.symbols.setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, Int32Array.of(isQuick), 4);
      }
      if (sockets.walrus_receive(fd, new Uint8Array(bufferBytes!), bufferBytes!) > 0) break;
    }
    const isQuick = Int32Array.of(0);
    libc.symbols.getsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, isQuick, Int32Array.of(4));
    return isQuick[0] === 1;
  };
  try {
    assert.equal(await isAcknowledged({ sentBytes: 4, bufferBytes: 100 }), true);
    assert.equal(await isAcknowledged({ sentBytes: 9, bufferBytes: 100 }), false, "a whole frame");
    assert.equal(await isAcknowledged({ sentBytes: 4, bufferBytes: 4 }), false, "a frame's end");
  } finally {
    for (const each of [fd, listener]) sockets.walrus_close(each);
    libc.close();
  }
});
