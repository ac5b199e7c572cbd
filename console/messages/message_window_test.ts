import assert from "node:assert/strict";
import type { Message, MessagePage } from "../api/mod.ts";
import { MessageWindow, type View } from "./message_window.ts";

const VIEW: View = {
  topic: "logs",
  partition: null,
  start: { at: "newest" },
  filter: "",
  fields: [],
  key: "",
  headers: [],
  since: "",
  until: "",
};

/** A fake API for a topic with the given number of messages. Its page cursors are offsets. */
class FakeTopic {
  readonly requests: string[] = [];
  constructor(public count: number, readonly fits: (offset: number) => boolean = () => true) {}

  read = (path: string): Promise<MessagePage> => {
    this.requests.push(path);
    const query = new URLSearchParams(path.split("?")[1]);
    const number = (name: string) => query.has(name) ? Number(query.get(name)) : null;
    const limit = number("limit")!;
    const start = number("after") ?? number("offset");
    const end = start === null
      ? number("before") ?? this.count
      : Math.min(start + limit, this.count);
    const from = start ?? Math.max(0, end - limit);
    const offsets = Array.from({ length: end - from }, (_, index) => from + index);
    return Promise.resolve({
      messages: offsets.filter(this.fits).map(messageAt),
      unreadable: [],
      trimmed: [],
      behindTransaction: [],
      before: `${from}`,
      after: `${end}`,
      isEnd: start === null ? from === 0 : end === this.count,
      scanned: offsets.length,
    });
  };
}

function messageAt(offset: number): Message {
  return { partition: 0, offset, timestamp: null, key: null, value: `${offset}`, headers: [] };
}

function rangeOf({ messages }: MessageWindow): [number | undefined, number | undefined] {
  return [messages[0]?.offset, messages.at(-1)?.offset];
}

function isWithoutGap({ messages }: MessageWindow): boolean {
  return messages.every(({ offset }, index) => offset === messages[0]!.offset + index);
}

Deno.test("MessageWindow starts with the newest messages, and pages backwards", async () => {
  const topic = new FakeTopic(1000);
  const window = new MessageWindow(VIEW, () => {}, topic.read);
  await window.open();
  assert.deepEqual(rangeOf(window), [800, 999]);
  const { base } = window;
  await window.load("older");
  assert.deepEqual(rangeOf(window), [600, 999]);
  assert.equal(window.base, base - 200, "the rows that were there keep their place");
});

Deno.test("MessageWindow is bounded, and reloads evicted pages", async () => {
  const topic = new FakeTopic(20_000);
  const window = new MessageWindow(VIEW, () => {}, topic.read);
  await window.open();
  while (!window.ended.has("older")) await window.load("older");
  assert.ok(window.messages.length <= 5000);
  assert.equal(rangeOf(window)[0], 0);
  while (!window.ended.has("newer")) await window.load("newer");
  assert.deepEqual(rangeOf(window), [15_000, 19_999]);
  assert.ok(isWithoutGap(window));
});

Deno.test("MessageWindow searches until a page is full or the topic ends", async () => {
  const topic = new FakeTopic(100_000, (offset) => offset % 400 === 0);
  const window = new MessageWindow({ ...VIEW, filter: "x" }, () => {}, topic.read);
  await window.open();
  assert.equal(window.messages.length, 200);
  await window.load("older");
  assert.equal(window.messages.length, 250);
  assert.equal(window.scanned, 100_000);
});

Deno.test("MessageWindow detects new messages, and loads them on request", async () => {
  const topic = new FakeTopic(10);
  // The API may encode the same cursor differently after partitions are added.
  const read = async (path: string) => {
    const page = await topic.read(path);
    return { ...page, before: `0${page.before}` };
  };
  const window = new MessageWindow(VIEW, () => {}, read);
  await window.open();
  await window.checkForNew();
  assert.equal(window.hasNew, false);
  topic.count = 15;
  await window.checkForNew();
  assert.deepEqual([window.hasNew, window.messages.length], [true, 10]);
  await window.loadNew();
  assert.deepEqual([window.hasNew, window.messages.length], [false, 15]);
});

Deno.test("MessageWindow keeps its messages when a request fails, and can retry", async () => {
  const topic = new FakeTopic(1000);
  let isBroken = false;
  const read = (path: string) => isBroken ? Promise.reject(new Error("gone")) : topic.read(path);
  const window = new MessageWindow(VIEW, () => {}, read);
  await window.open();
  isBroken = true;
  await window.load("older");
  assert.deepEqual([window.error?.message, window.messages.length], ["gone", 200]);
  await window.load("older");
  isBroken = false;
  await window.retry();
  assert.deepEqual([window.error, window.messages.length], [null, 400]);
});

Deno.test("MessageWindow.stop() aborts the request, and scrolling doesn't restart the search", async () => {
  const topic = new FakeTopic(1000);
  const signals: AbortSignal[] = [];
  const window = new MessageWindow({ ...VIEW, key: "x" }, () => {}, (path, { signal }) => {
    signals.push(signal);
    return topic.read(path);
  });
  const opened = window.open();
  window.stop();
  await opened;
  await window.load("older");
  assert.deepEqual(signals.map(({ aborted }) => aborted), [true]);
  await window.retry();
  assert.deepEqual(rangeOf(window), [800, 999]);
});

Deno.test("MessageWindow offers and lists a range that was deleted before it was loaded", async () => {
  const topic = new FakeTopic(10, (offset) => offset < 10);
  const trimmed: MessagePage["trimmed"] = [];
  const read = async (path: string) => ({ ...await topic.read(path), trimmed: [...trimmed] });
  const window = new MessageWindow(VIEW, () => {}, read);
  await window.open();
  topic.count = 100;
  trimmed.push({ partition: 0, firstOffset: 10, logStartOffset: 100 });
  await window.checkForNew();
  assert.ok(window.hasNew);
  await window.loadNew();
  assert.deepEqual(window.omissions.trimmed, trimmed);
});

Deno.test("MessageWindow names an open transaction that began before its start", async () => {
  const behindTransaction = [{ partition: 0, firstOffset: 5, lastOffset: 10 }];
  const empty = await new FakeTopic(0).read("?limit=1");
  const page = { ...empty, before: "0:8@id", after: "0:8@id", behindTransaction };
  const view: View = { ...VIEW, start: { at: "offset", offset: 8 } };
  const window = new MessageWindow(view, () => {}, () => Promise.resolve(page));
  await window.open();
  assert.deepEqual(window.omissions.behindTransaction, behindTransaction);
  window.add("newer", { ...empty, before: "0:8@id", after: "0:9@id" }, "0:8@id");
  assert.deepEqual(window.omissions.behindTransaction, []);
});

Deno.test("MessageWindow accepts a page of release 0.8.0, which lists no transactions", async () => {
  const { behindTransaction: _, ...page } = await new FakeTopic(1).read("?limit=1");
  const window = new MessageWindow(VIEW, () => {}, () => Promise.resolve(page as MessagePage));
  await window.open();
  assert.deepEqual(window.omissions.behindTransaction, []);
});
