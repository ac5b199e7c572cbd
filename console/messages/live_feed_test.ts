import assert from "node:assert/strict";
import fc from "fast-check";
import type { Message, MessagePage } from "../api/mod.ts";
import { LiveFeed } from "./live_feed.ts";
import { MessageWindow, type Start, type View } from "./message_window.ts";
import { viewOf } from "./view_query.ts";

/** A partition whose responses and events wait until the test delivers them. */
class SlowNode {
  readonly responses: (() => void)[] = [];
  stream: FakeStream | null = null;
  constructor(public end: number) {}

  read = (path: string): Promise<MessagePage> => {
    const query = new URLSearchParams(path.split("?")[1]);
    const number = (name: string) => query.has(name) ? offsetOf(query.get(name)!) : null;
    const forward = number("after") ?? number("offset");
    const start = forward ?? number("before") ?? this.end;
    // Like a node, it repeats a start that lies beyond the end, but reads from the end.
    const near = Math.min(start, this.end);
    const limit = number("limit")!;
    const from = forward === null ? Math.max(0, near - limit) : near;
    const to = forward === null ? near : Math.min(this.end, near + limit);
    const page: MessagePage = {
      messages: Array.from({ length: to - from }, (_, index) => messageAt(from + index)),
      unreadable: [],
      trimmed: [],
      behindTransaction: [],
      before: `0:${forward ?? from}@id`,
      after: `0:${forward === null ? start : to}@id`,
      isEnd: forward === null ? from === 0 : to === this.end,
      scanned: to - from,
    };
    return new Promise((resolve) => this.responses.push(() => resolve(page)));
  };

  sendEvents(): void {
    const { stream } = this;
    while (stream?.isOpen && stream.offset < this.end) {
      const data = JSON.stringify(messageAt(stream.offset++));
      stream.onmessage({ data, lastEventId: `0:${stream.offset}@id` });
    }
  }
}

class FakeStream extends EventTarget {
  isOpen = true;
  offset: number;
  onmessage = (_: { data: string; lastEventId: string }): void => {};

  constructor(path: string) {
    super();
    this.offset = offsetOf(new URLSearchParams(path.split("?")[1]).get("after")!);
  }

  close(): void {
    this.isOpen = false;
  }
}

function offsetOf(cursor: string): number {
  return parseInt(cursor.replace("0:", ""));
}

function messageAt(offset: number): Message {
  return { partition: 0, offset, timestamp: null, key: null, value: "", headers: [] };
}

const STARTS: fc.Arbitrary<Start> = fc.constantFrom<Start[]>(
  { at: "newest" },
  { at: "oldest" },
  { at: "offset", offset: 300 },
  { at: "offset", offset: 1_000_000 },
);
const ACTIONS = fc.record({
  name: fc.constantFrom(
    ...["arrive", "arrive", "live", "events", "events", "flush", "respond", "respond", "respond"],
    ...["older", "newer", "loadNew", "check", "stop", "retry"],
  ),
  // Two large bursts fill the window, so that it evicts.
  size: fc.constantFrom(1, 2, 250, 2450),
});

Deno.test("A window lists each message once, in order, after any actions", async () => {
  const { EventSource } = globalThis;
  const views = fc.array(fc.tuple(STARTS, fc.array(ACTIONS, { minLength: 40, maxLength: 80 })), {
    minLength: 1,
    maxLength: 2,
  });
  const property = fc.asyncProperty(views, async (views) => {
    const node = new SlowNode(600);
    Object.assign(globalThis, {
      EventSource: class extends FakeStream {
        constructor(path: string) {
          super(path);
          node.stream = this;
        }
      },
    });
    // Each view is a jump to another start position.
    for (const [start, actions] of views) {
      await drive(node, { ...viewOf("logs", new URLSearchParams()), start }, actions);
    }
  });
  await fc.assert(property, { numRuns: 150 }).finally(() => globalThis.EventSource = EventSource);
});

async function drive(
  node: SlowNode,
  view: View,
  actions: readonly { name: string; size: number }[],
): Promise<void> {
  const window = new MessageWindow(view, () => {}, node.read);
  let feed = null as LiveFeed | null;
  const effects: Record<string, (size: number) => unknown> = {
    arrive: (size) => node.end += size,
    live: () => {
      feed?.close();
      feed = feed === null && window.after !== null ? new LiveFeed(window, view, () => {}) : null;
    },
    events: () => node.sendEvents(),
    flush: () => feed?.flush(),
    respond: (size) => node.responses.splice(size % node.responses.length, 1)[0]?.(),
    // The list appears with the first page.
    older: () => window.after !== null && window.load("older"),
    newer: () => window.after !== null && window.load("newer"),
    loadNew: () => window.loadNew(),
    check: () => window.checkForNew(),
    stop: () => window.stop(),
    retry: () => window.retry(),
  };
  const act = async (name: string, size = 0) => {
    effects[name]!(size);
    for (let turn = 0; turn < 3; turn++) await Promise.resolve();
    const { messages } = window;
    const wrong = messages.findIndex(({ offset }, index) => offset !== messages[0]!.offset + index);
    assert.equal(wrong, -1, `a duplicate or a gap after ${name}`);
  };
  void window.open();
  try {
    for (const { name, size } of actions) await act(name, size);
    // A feed that runs must catch up, even if it has to restart once.
    if (feed === null) return;
    node.end++;
    for (const name of ["events", "flush", "events", "flush"]) await act(name);
    assert.equal(window.messages.at(-1)!.offset, node.end - 1);
  } finally {
    feed?.close();
    window.close();
  }
}
