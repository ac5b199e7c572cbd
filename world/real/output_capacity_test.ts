import assert from "node:assert/strict";
import { skippable, WHY_NOT_LINUX } from "../../tests/helpers/world/mod.ts";
import { withBlockingBudget } from "./output_capacity.ts";

const PROGRAM = `
  import { unblockedStderrSink } from "${new URL("./logger.ts", import.meta.url)}";
  const sink = unblockedStderrSink();
  for (let i = 0; i < 20_000; i++) sink("x".repeat(99) + "\\n");
  console.log("written");
  for await (const _ of Deno.stdin.readable);
  sink("last\\n");
`;

Deno.test({
  ...skippable(
    "unblockedStderrSink() drops lines instead of blocking when the reader stalls",
    WHY_NOT_LINUX,
  ),
  async fn() {
    const child = new Deno.Command(Deno.execPath(), {
      args: ["eval", "--no-check", PROGRAM],
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    const killer = setTimeout(() => child.kill("SIGKILL"), 60_000);
    const written = await child.stdout.getReader().read();
    clearTimeout(killer);
    assert.ok(!written.done, "it waits for its reader");
    const errors = child.stderr.getReader();
    // The pipe is writable again.
    await errors.read();
    await child.stdin.close();
    let bytes = 0;
    let last = new Uint8Array(0);
    for (let next = await errors.read(); !next.done; next = await errors.read()) {
      bytes += next.value.length;
      last = next.value;
    }
    assert.ok(bytes < 1_000_000, `${bytes} bytes`);
    assert.match(new TextDecoder().decode(last), /last\n$/);
    await child.status;
  },
});

Deno.test("withBlockingBudget() waits for a slow reader, but not repeatedly for a stalled one", () => {
  let nowMs = 0;
  /** The time at which the pipe becomes writable. */
  let roomMs = 0;
  const hasCapacity = withBlockingBudget((waitMs) => {
    const isSoon = roomMs <= nowMs + waitMs;
    nowMs = isSoon ? Math.max(nowMs, roomMs) : nowMs + waitMs;
    return isSoon;
  }, () => nowMs);
  for (let line = 0; line < 10; line++) {
    roomMs = nowMs + 5;
    assert.ok(hasCapacity(), `line ${line} is lost`);
  }
  roomMs = Infinity;
  const goneMs = nowMs;
  for (let line = 0; line < 1000; line++) assert.ok(!hasCapacity());
  assert.ok(nowMs - goneMs <= 100, `the process stood still for ${nowMs - goneMs} ms`);
  roomMs = nowMs;
  assert.ok(hasCapacity());
  nowMs += 10_000;
  roomMs = nowMs + 50;
  assert.ok(hasCapacity(), "it is patient again");
});
