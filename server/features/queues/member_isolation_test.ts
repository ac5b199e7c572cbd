import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import type { Clock } from "../../../world/mod.ts";
import { HELD_SPANS_MAX, MemberIsolation, type MemberIsolationDeps } from "./member_isolation.ts";
import type { AcquiredMessages } from "./queue_messages.ts";
import type { Span } from "./queue_types.ts";

const LEASE_MS = 1000;
const PARTITION = { queue: "jobs", topic: "work", partition: 0 };

/** One member of a share group, on a single node. */
class TestMember {
  readonly #isolation = new MemberIsolation({
    clock: fake<Clock>({ nowMs: () => 0 }),
    routes: fake<MemberIsolationDeps["routes"]>({ nodeId: 1 }),
    liveNodes: () => [1],
  });

  /** Delivers the spans, and returns whether the member held other messages. */
  async fetch(spans: Span[]): Promise<boolean> {
    const messages = fake<AcquiredMessages & { topic: string }>({
      topic: PARTITION.topic,
      partition: PARTITION.partition,
      spans,
      deliveryMax: 5,
    });
    const round = await this.#isolation.take({
      queue: PARTITION.queue,
      holder: "a",
      sessionEnded: undefined,
      leaseMs: LEASE_MS,
      take: ({ isBusy }) => Promise.resolve({ acquired: [messages], isDeferred: false, isBusy }),
      giveBack: () => assert.fail("nothing is given back"),
    });
    return round!.isBusy;
  }

  acknowledge(action: "accept" | "renew", spans: Span[]): void {
    const acks = spans.map((span) => ({ ...span, action, holder: "a" }));
    this.#isolation.onAcknowledged(PARTITION, { acks, leaseMs: () => LEASE_MS });
  }
}

/** Returns a span for each offset below `count`. */
function singleSpans(count: number): Span[] {
  return Array.from({ length: count }, (_, first) => ({ first, end: first + 1 }));
}

for (const count of [HELD_SPANS_MAX, HELD_SPANS_MAX + 1]) {
  const isTracked = count <= HELD_SPANS_MAX;
  const verb = isTracked ? "tracks" : "forgets";

  Deno.test(`MemberIsolation ${verb} the oldest of ${count} delivered spans`, async () => {
    const member = new TestMember();
    await member.fetch(singleSpans(count));
    member.acknowledge("accept", [{ first: 1, end: count }]);
    assert.equal(await member.fetch([]), isTracked);
  });

  Deno.test(`MemberIsolation ${verb} the oldest of ${count} renewed spans`, async () => {
    const member = new TestMember();
    await member.fetch([{ first: 0, end: count }]);
    member.acknowledge("renew", singleSpans(count));
    member.acknowledge("accept", [{ first: 1, end: count }]);
    assert.equal(await member.fetch([]), isTracked);
  });
}
