/**
 * Fuzzes the HTTP API with schemathesis. It generates valid and invalid requests from the OpenAPI
 * document, and checks that the responses conform to the document.
 *
 * @module
 */

import assert from "node:assert/strict";
import { inFolder } from "../helpers/world/mod.ts";
import { withCluster } from "./mod.ts";

const VERSION = "4.32.5";
const CACHE = Deno.env.get("CACHE") ?? `${Deno.env.get("HOME")}/.cache/walrus-checks`;
const FOLDER = `${CACHE}/schemathesis-${VERSION}`;
/** Number of requests per operation and phase. */
const EXAMPLES = 15;
/** The fuzzer starts no new test after this time. A slow host covers fewer cases. */
const SECONDS_MAX = 60;
/**
 * Every run sends the same requests in the same order. Statuses 503 and 504 are allowed, so that a
 * slow host doesn't fail the test. Constraints that the schema can't express result in 400, such as
 * offsets of other partitions or invalid dates. The fuzzer therefore must not expect every
 * schema-valid request to succeed.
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

/** Installs schemathesis if necessary. Returns the reason if that fails, otherwise `null`. */
async function whyNoFuzzer(): Promise<string | null> {
  try {
    if ((await run(`${FOLDER}/bin/schemathesis`, ["--version"])).isDone) return null;
  } catch {
    // Not installed yet.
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

const SKIP_NOTE = missing === null ? "" : ` (skipped: ${missing})`;
Deno.test({
  name: `The HTTP API conforms to its OpenAPI document${SKIP_NOTE}`,
  ignore: missing !== null,
  fn: () =>
    inFolder(async (folder) => {
      await Deno.writeTextFile(`${folder}/password`, "secret\n");
      await Deno.writeTextFile(`${folder}/schemathesis.toml`, CONFIG);
      const environment = { WALRUS_CLUSTER_PASSWORD_FILE: `${folder}/password` };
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
          // Excluded: live streams never end, take requests block, and removing the node would end
          // the test.
          "--exclude-path-regex",
          "/live$|/nodes/",
          `http://127.0.0.1:${port}/openapi.json`,
        ], folder); // it stores its findings in the working directory
        assert.ok(isDone, text.slice(-20_000));
      }, { access: { password: "secret" } });
    }),
});
