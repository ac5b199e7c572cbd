import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { OutcomeUnknownError, ServerError } from "../../client/mod.ts";
import { EXIT, exitCodeOf } from "../common/mod.ts";
import { IN_FLIGHT_MAX, putMany } from "./put_many.ts";

const UNIT = { unit: "line" };

async function* lines(count: number): AsyncGenerator<Uint8Array> {
  for (let i = 0; i < count; i++) {
    await Promise.resolve();
    yield new TextEncoder().encode(`${i}`);
  }
}

Deno.test("putMany() appends all messages in order, with a limit on those in flight", async () => {
  const got: string[] = [];
  const count = 2 * IN_FLIGHT_MAX;
  let inFlightCount = 0;
  let underWayMax = 0;
  const put = async (message: Uint8Array) => {
    got.push(new TextDecoder().decode(message));
    underWayMax = Math.max(underWayMax, ++inFlightCount);
    await new Promise((resolve) => setImmediate(resolve));
    inFlightCount--;
  };
  strictEqual(await putMany(put, lines(count), UNIT), count);
  deepStrictEqual(got, Array.from({ length: count }, (_, i) => `${i}`));
  strictEqual(underWayMax, IN_FLIGHT_MAX);
});

Deno.test("putMany() limits large messages in flight, so that they don't time out on a slow link", async () => {
  const messages = Array.from({ length: 20 }, () => new Uint8Array(300_000));
  let inFlightCount = 0;
  const put = async () => {
    strictEqual(++inFlightCount <= 4, true);
    await new Promise((resolve) => setTimeout(resolve));
    inFlightCount--;
  };
  strictEqual(await putMany(put, ReadableStream.from(messages), UNIT), 20);
});

Deno.test("putMany() stops at a failure, and reports which message failed and how many are acknowledged", async () => {
  const failing = (error: Error) => (message: Uint8Array) =>
    new TextDecoder().decode(message) === "2" ? Promise.reject(error) : Promise.resolve();
  await rejects(
    putMany(failing(new ServerError("no")), lines(100_000), UNIT),
    /^FailureError: Line 3: no\. Of \d{1,3} lines sent, \d+ were acknowledged and 1 were not\.$/,
  );
  await rejects(putMany(failing(new OutcomeUnknownError("lost.")), lines(3), UNIT), (error) => {
    strictEqual(exitCodeOf(error), EXIT.unknown);
    return /1 were not\. The unacknowledged lines may or may not have been written\.$/.test(
      (error as Error).message,
    );
  });
});

Deno.test("putMany() lists all messages that are not acknowledged", async () => {
  const isRefused = (text: string) => ["2", "4", "5", "6"].includes(text);
  const put = (message: Uint8Array) =>
    isRefused(new TextDecoder().decode(message))
      ? new Promise<void>((_, reject) => setTimeout(() => reject(new OutcomeUnknownError("lost"))))
      : Promise.resolve();
  const told =
    /Of 9 lines sent, 5 were acknowledged and 4 were not: 3, 5 to 7\. The unacknowledged/;
  await rejects(putMany(put, lines(9), UNIT), told);
});

Deno.test("putMany() reports what is acknowledged if its source fails", async () => {
  async function* cutOff() {
    yield* lines(2);
    throw new RangeError("The line exceeds the limit of 5 bytes.");
  }
  await rejects(
    putMany(() => Promise.resolve(), cutOff(), UNIT),
    /^FailureError: Line 3: The line exceeds the limit of 5 bytes\. Of 2 lines sent, 2 were acknowledged and 0/,
  );
});

Deno.test("putMany() stops at a failure without waiting for the next message", async () => {
  async function* quiet() {
    yield new Uint8Array(1);
    await new Promise(() => {});
  }
  const refused = () => Promise.reject(new ServerError("no."));
  await rejects(putMany(refused, quiet(), UNIT), /Line 1: no\. Of 1 lines sent/);
});
