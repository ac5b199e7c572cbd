import assert from "node:assert/strict";
import {
  addPackedMessage,
  FrameWriter,
  HEADERS_MAX,
  type MessageContent,
  ResponseWriter,
} from "../../../client/wire/mod.ts";
import { crc32cByTables as crc32c, DiskFullError } from "../../../storage/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { type Broker, unavailableBroker } from "../../broker/mod.ts";
import { ForbiddenError } from "../../common/mod.ts";
import { decodeBatchHeader, readMessages, Unpacking } from "../../messages/mod.ts";
import { MessageAppends } from "./message_appends.ts";

const textOf = (bytes: Uint8Array | null) => new TextDecoder().decode(bytes ?? undefined);
const message = (value: string, more: Partial<MessageContent> = {}): MessageContent => ({
  timestampMs: -1,
  key: null,
  value: new TextEncoder().encode(value),
  headers: [],
  ...more,
});

Deno.test("MessageAppends keeps the order of requests, and answers each by itself", async () => {
  const clock = new SimClock();
  const appended: string[] = [];
  const names = ["t/3", "t", "t/3"];
  const broker: Broker = Object.assign(unavailableBroker("not needed"), {
    partitions: {
      ...unavailableBroker("").partitions,
      // The first one has to look for the topic.
      forKeys: async () => {
        const name = names.shift()!;
        if (names.length === 2) await new Promise<void>((resolve) => clock.after(50, resolve));
        return name;
      },
    },
    openAppends: () => ({
      append: (partition: string, batch: Uint8Array) => {
        const values = [...readMessages(batch)].map(({ value }) => textOf(value));
        appended.push(`${partition}: ${values.join()}`);
        if (partition === "t") return Promise.reject(new DiskFullError("it is full"));
        assert.equal(decodeBatchHeader(batch).baseTimestampMs, clock.wallMs());
        return Promise.resolve(10 * appended.length);
      },
    }),
  });
  const appends = new MessageAppends({
    clock,
    crc32c,
    connection: 1,
    unpacking: new Unpacking(clock),
  });
  for (const values of [["a", "b"], ["c"], ["d"]]) {
    const packed = new FrameWriter();
    for (const value of values) addPackedMessage(packed, message(value));
    appends.add(broker, "t", { packed: packed.bytes, count: values.length });
  }
  const wallMs = clock.wallMs();
  clock.wallMs = () => wallMs;
  const writer = new ResponseWriter();
  await clock.settle(appends.finish({ writer }), { maxMs: 1000 });
  assert.deepEqual(appended, ["t/3: a,b", "t: c", "t/3: d"]);
  assert.ok(appends.isEmpty);
  assert.match(textOf(writer.bytes), /^....OK 10 3....ERR disk full: it is full....OK 30 3$/s);
});

Deno.test("MessageAppends looks into a request only after its right was checked, and says what is wrong", async () => {
  const clock = new SimClock();
  const allowed = new Set<string>();
  const refused = new ForbiddenError("topic", "no right");
  let appended = 0;
  const broker: Broker = Object.assign(unavailableBroker("not needed"), {
    partitions: {
      ...unavailableBroker("").partitions,
      forKeys: (name: string) =>
        allowed.has(name) ? Promise.resolve(name) : Promise.reject(refused),
    },
    openAppends: () => ({ append: () => Promise.resolve(appended++) }),
  });
  const appends = new MessageAppends({
    ...{ clock, crc32c, connection: 1 },
    unpacking: new Unpacking(clock),
  });
  const answerTo = async (packed: Uint8Array) => {
    appends.add(broker, "t", { packed, count: 1 });
    const writer = new ResponseWriter();
    await clock.settle(appends.finish({ writer }), { maxMs: 1000 });
    return textOf(writer.bytes.subarray(4));
  };
  const many = new FrameWriter();
  const headers = Array.from({ length: HEADERS_MAX + 1 }, () => ({ name: "", value: null }));
  addPackedMessage(many, message("a", { headers }));
  const noMessage = Uint8Array.from([1, 0, 0, 0, 7]);
  for (const packed of [many.bytes, noMessage]) {
    assert.match(await answerTo(packed), /^ERR .*no right/, "and nothing of what is in it");
  }
  allowed.add("t");
  assert.match(await answerTo(many.bytes), /entry 1 of 1 is not a message: it has more than 10000/);
  assert.match(await answerTo(noMessage), /entry 1 of 1 is not a message: it begins with a time/);
  assert.equal(appended, 0);
});

Deno.test("MessageAppends refuses an invalid deliver-after", async () => {
  const clock = new SimClock();
  const broker: Broker = Object.assign(unavailableBroker("not needed"), {
    partitions: { ...unavailableBroker("").partitions, forKeys: () => Promise.resolve("t") },
    openAppends: () => ({ append: () => Promise.resolve(0) }),
  });
  const unpacking = new Unpacking(clock);
  const appends = new MessageAppends({ clock, crc32c, connection: 1, unpacking });
  const packed = new FrameWriter(), writer = new ResponseWriter();
  const headers = [{ name: "deliver-after", value: new TextEncoder().encode("soon") }];
  addPackedMessage(packed, message("job", { headers }));
  appends.add(broker, "t", { packed: packed.bytes, count: 1 });
  await clock.settle(appends.finish({ writer }), { maxMs: 1000 });
  assert.match(
    textOf(writer.bytes),
    /ERR .*entry 1 of 1: header deliver-after="soon" is not a time/,
  );
});
