/** README's node stops with npx, and with no other process that started it. */

import assert from "node:assert/strict";
import { ROOT } from "../../packaging/tools.ts";
import { pause } from "../cluster/load.ts";
import { blocksIn, Project } from "./project.ts";

const FLAGS = "--dev --client-port 0";
const NPX_SERVE = `${blocksIn("README.md")[0]!.text.trim()} ${FLAGS}`;
const NPX_DENO = NPX_SERVE.replace(/ task .*/, "");
const SERVE = `${Deno.execPath()} task -q serve ${FLAGS}`;
const READY = /Ready in .* clients=(\S+)/;
/** Time in which a node that watches the wrong process would stop. */
const SURVIVAL_MS = 2000;

const clone: Readonly<Project> = new Project(ROOT);

for (const signal of ["SIGTERM", "SIGKILL"] as const) {
  Deno.test(`README's node stops gracefully after npx gets ${signal}`, async () => {
    await using npx = clone.start(NPX_SERVE);
    await npx.waitFor(READY);
    Deno.kill(npx.pid, signal);
    await npx.ended();
    assert.match(npx.output, /Stopping \(SIGTERM/);
    assert.doesNotMatch(npx.output, /Forced exit/);
  });
}

for (const [name, command] of [["npx", NPX_SERVE], ["deno task", SERVE]]) {
  Deno.test(`A node outlives the shell of nohup ${name}`, async () => {
    await using shell = clone.start(`bash -c 'nohup ${command} & wait'`);
    const address = await shell.waitFor(READY);
    Deno.kill(-shell.pid, "SIGHUP"); // A closed terminal signals the whole job.
    await assertSurvives(address);
    Deno.kill(-shell.pid, "SIGINT");
    await shell.ended();
  });
}

Deno.test("A node that setsid has detached outlives npx", async () => {
  const script = `setsid sh -c 'echo group $$; exec ${SERVE}'`.replaceAll("$", "\\$");
  await using npx = clone.start(`${NPX_DENO} task -q --eval "${script}"`);
  const group = Number(await npx.waitFor(/group (\d+)\n/));
  try {
    const address = await npx.waitFor(READY);
    Deno.kill(npx.pid, "SIGKILL");
    await assertSurvives(address);
  } finally {
    Deno.kill(-group, "SIGINT");
  }
  await npx.ended();
});

async function assertSurvives(address: string): Promise<void> {
  await pause(SURVIVAL_MS);
  const response = await fetch(`http://${address}/ready`);
  assert.equal(response.status, 200, await response.text());
}
