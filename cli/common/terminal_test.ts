import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { describeError } from "./exit.ts";
import { writeAll } from "./terminal.ts";

function failureOf(error: Error): unknown {
  const writeSync = () => {
    throw error;
  };
  try {
    return writeAll({ writeSync }, new Uint8Array(1));
  } catch (thrown) {
    return thrown;
  }
}

Deno.test("writeAll() reports a full disk, and rethrows a broken pipe error", () => {
  const full = failureOf(new Error("No space left on device (os error 28)"));
  strictEqual(
    describeError(full, { withStack: false }),
    "Can't write the output: No space left on device.",
  );
  ok(failureOf(new Deno.errors.BrokenPipe("")) instanceof Deno.errors.BrokenPipe);
});

Deno.test("writeAll() waits while a non-blocking pipe is full", () => {
  const taken: number[] = [];
  let tries = 0;
  const writeSync = (bytes: Uint8Array) => {
    if (tries++ % 2 === 0) throw new Deno.errors.WouldBlock("try again");
    taken.push(bytes[0]!);
    return 1;
  };
  writeAll({ writeSync }, Uint8Array.of(1, 2, 3));
  deepStrictEqual(taken, [1, 2, 3]);
});
