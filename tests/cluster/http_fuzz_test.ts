/**
 * Lets schemathesis compare the HTTP API with its OpenAPI document: it makes requests that fit the document, and others that
 * don't, and looks whether the responses are as the document says.
 *
 * @module
 */

import assert from "node:assert/strict";
import { inFolder } from "../helpers/world/mod.ts";
import { withCluster } from "./mod.ts";

const VERSION = "4.32.5";
const CACHE = Deno.env.get("CACHE") ?? `${Deno.env.get("HOME")}/.cache/walrus-checks`;
const FOLDER = `${CACHE}/schemathesis-${VERSION}`;
/** Requests for each operation, in each of its phases. */
const EXAMPLES = 15;
/** It begins nothing new after this time. A slow machine gets through less. */
const SECONDS_MAX = 60;
/**
 * Every run makes the same requests in the same order, and none fails because the machine is slow: a busy cluster may answer
 * 503 and 504. What the document can't express is refused with 400, for example offsets of other partitions, and days that
 * don't exist. So the checker may not expect that all requests succeed which fit the document.
 */
const CONFIG = `
request-timeout = 300
seed = 1
suppress-health-check = ["all"]

[checks]
not_a_server_error.expected-statuses = ["2xx", "3xx", "4xx", "503", "504"]
negative_data_rejection.expected-statuses = ["4xx", "503", "504"]
positive_data_acceptance.enabled = false
`;

async function run(
  program: string,
  args: string[],
  cwd = Deno.cwd(),
): Promise<{ isDone: boolean; text: string }> {
  const command = new Deno.Command(program, { args, cwd, stdin: "null" });
  const { stderr, stdout, success } = await command.output();
  const text = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("\n");
  return { isDone: success, text };
}

/** Installs it if necessary. Returns why that is impossible, or `null`. */
async function whyNoFuzzer(): Promise<string | null> {
  try {
    if ((await run(`${FOLDER}/bin/schemathesis`, ["--version"])).isDone) return null;
  } catch {
    // It isn't installed yet.
  }
  try {
    const made = await run("python3", ["-m", "venv", FOLDER]);
    const pip = ["install", "--quiet", `schemathesis==${VERSION}`];
    if (made.isDone && (await run(`${FOLDER}/bin/pip`, pip)).isDone) return null;
  } catch {
    return "python3 is not installed";
  }
  return "schemathesis can't be installed";
}

const missing = await whyNoFuzzer();

Deno.test({
  name: `HTTP does what its document says${missing === null ? "" : ` (skipped: ${missing})`}`,
  ignore: missing !== null,
  fn: () =>
    inFolder(async (folder) => {
      await Deno.writeTextFile(`${folder}/password`, "secret\n");
      await Deno.writeTextFile(`${folder}/schemathesis.toml`, CONFIG);
      const environment = { WALRUS_PASSWORD_FILE: `${folder}/password` };
      await withCluster(environment, async ({ clientPorts: [port] }) => {
        const { isDone, text } = await run(`${FOLDER}/bin/schemathesis`, [
          "--config-file",
          `${folder}/schemathesis.toml`,
          "run",
          "--no-color",
          "--max-time",
          `${SECONDS_MAX}`,
          "--max-examples",
          `${EXAMPLES}`,
          "--header",
          `Authorization: Basic ${btoa(":secret")}`,
          // Live messages never end, a take waits for long, and a removed node could not be tested.
          "--exclude-path-regex",
          "/live$|/nodes/",
          `http://127.0.0.1:${port}/openapi.json`,
        ], folder); // where it keeps what it has found
        assert.ok(isDone, text.slice(-20_000));
      }, { access: { password: "secret" } });
    }),
});
