import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { LineLogger, LogFile } from "./logger.ts";

Deno.test("LineLogger writes one line per event, whatever characters it contains", () => {
  const lines: string[] = [];
  const sink = (line: string) => lines.push(line);
  const logger = new LineLogger({ threshold: "info", sink, clock: new SimClock() });
  logger.log("debug", "not this");
  logger.child({ node: 1 }).log("warn", "Two\nlines", { path: "a b", port: 80, gone: undefined });
  assert.deepEqual(lines, [
    '2026-01-01T00:00:00.000Z WARN  Two\\nlines node=1 path="a b" port=80\n',
  ]);
  logger.log("warn", "refused: \x1b[2J", { reason: "\x1b[2J\x9b2J" });
  assert.equal(
    lines[1],
    '2026-01-01T00:00:00.000Z WARN  refused: \\x1b[2J reason="\\u001b[2J\\u009b2J"\n',
  );
});

Deno.test("LineLogger in JSON format does not let fields replace time, level and message", () => {
  const lines: string[] = [];
  const sink = (line: string) => lines.push(line);
  const logger = new LineLogger({
    format: "json",
    threshold: "debug",
    sink,
    clock: new SimClock(),
  });
  logger.child({ node: 1 }).log("info", "Listening", { message: "other", port: 80 });
  assert.deepEqual(JSON.parse(lines[0]!), {
    time: "2026-01-01T00:00:00.000Z",
    level: "info",
    message: "Listening",
    node: 1,
    port: 80,
  });
});

Deno.test("LineLogger writes nothing if the threshold is off", () => {
  const sink = () => assert.fail("a line was written");
  const logger = new LineLogger({ threshold: "off", sink, clock: new SimClock() });
  logger.log("error", "nothing");
});

Deno.test("LogFile appends to an existing file, and reopen() starts a new one after a rotation", async () => {
  const folder = await Deno.makeTempDir();
  const path = `${folder}/log`;
  await Deno.writeTextFile(path, "before\n");
  const file = new LogFile(path);
  const logger = new LineLogger({
    format: "json",
    threshold: "info",
    sink: file.sink,
    clock: new SimClock(),
  });
  logger.log("info", "after");
  await Deno.rename(path, `${path}.1`);
  logger.log("info", "moved");
  file.reopen();
  logger.log("info", "reopened");
  assert.match(
    await Deno.readTextFile(`${path}.1`),
    /^before\n\{.*"after".*\}\n\{.*"moved".*\}\n$/,
  );
  assert.match(await Deno.readTextFile(path), /^\{.*"reopened".*\}\n$/);
  await Deno.remove(folder, { recursive: true });
  assert.throws(() => file.reopen(), Deno.errors.NotFound);
  logger.log("info", "continues in the old file");
});
