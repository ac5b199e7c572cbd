import { rejects, strictEqual } from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../../tests/helpers/client/mod.ts";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import type { Output } from "../common/mod.ts";
import { watchCluster } from "./watch.ts";

Deno.test("watchCluster() stops when its output pipe is closed", async () => {
  await using node = await startTestNode();
  await using client = await WalrusClient.connect(node.address, LONG_TIMEOUT);
  const complaints: string[] = [];
  let lines = 0;
  const output: Output = {
    isTerminal: false,
    out: () => {
      if (++lines === 2) throw new Deno.errors.BrokenPipe("Broken pipe");
    },
    outBytes: () => {},
    error: (text) => {
      complaints.push(text);
    },
    paint: (_style, text) => text,
    paintError: (_style, text) => text,
  };
  const watching = watchCluster(client, {
    flags: { interval: 0.01, count: 5 },
    signal: new AbortController().signal,
    output,
  });
  await rejects(watching, Deno.errors.BrokenPipe);
  strictEqual(complaints.join(""), "");
});
