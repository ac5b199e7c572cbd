/**
 * Runs `walrus cli` in this process, against a test node.
 *
 * @module
 */

import { type Output, painterFor } from "../../cli/common/mod.ts";
import { runProgram } from "../../cli/program.ts";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "./client/mod.ts";
import { startTestNode } from "./test_node.ts";
import { inFolder } from "./world/mod.ts";

/** The outcome of a command. */
export interface CliResult {
  code: number;
  out: string;
  error: string;
}

/** What a test of {@link withCli} gets. */
export interface CliBench {
  /** Runs the words, which are separated by spaces, with `--file` for the input if there is one. */
  cli(
    words: string,
    input?: string | Uint8Array,
    options?: { address: string; timeout: string },
  ): Promise<CliResult>;
  client: WalrusClient;
  /** The progress file of each `put` that has an input. */
  progress: string;
  /** Called before each write of a message. */
  hooks: { onWrite(): void };
}

/** Runs a test with a node, its client and its command line. */
export function withCli(
  test: (bench: CliBench) => Promise<void>,
  world: Parameters<typeof startTestNode>[1] = {},
): Promise<void> {
  return inFolder(async (folder) => {
    await using node = await startTestNode(
      { maxSegmentEntries: 1e6, maxSegmentBytes: 2 ** 26 },
      world,
    );
    await using client = await WalrusClient.connect(node.address, LONG_TIMEOUT);
    const progress = `${folder}/progress`;
    const hooks = { onWrite() {} };
    const cli: CliBench["cli"] = async (words, input, options) => {
      const parts: Uint8Array[] = [];
      let error = "";
      const output: Output = {
        isTerminal: false,
        out: (text) => parts.push(Buffer.from(text)),
        outBytes(bytes) {
          hooks.onWrite();
          parts.push(bytes.slice());
        },
        error: (text) => error += text,
        paint: painterFor(false),
        paintError: painterFor(false),
      };
      const file = input === undefined ? [] : ["--file", `${folder}/input`];
      if (input !== undefined) await Deno.writeFile(file[1]!, Buffer.from(input));
      if (input !== undefined && !/--progress|--whole/.test(words)) {
        file.push("--progress", progress);
      }
      const connection = options === undefined
        ? ["--addr", node.address, "--wait", "60s", "--timeout", "60s"]
        : ["--addr", options.address, "--timeout", options.timeout];
      const code = await runProgram(["cli", ...connection, ...words.split(" "), ...file], {
        output,
      });
      return { code, out: `${Buffer.concat(parts)}`, error };
    };
    await test({ cli, client, hooks, progress });
  });
}
