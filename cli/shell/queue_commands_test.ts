import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { WAITING_MAX } from "../../server/features/queues/mod.ts";
import type { Jobs, QueueDetails } from "../../server/protocols/http/api.ts";
import { until } from "../../tests/cluster/mod.ts";
import { LONG_TIMEOUT } from "../../tests/helpers/client/mod.ts";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import { EXIT, painterFor } from "../common/mod.ts";
import { runProgram } from "../program.ts";

const PATH = "/v1/topics/t/queues/q";

/** Runs `walrus cli queues`, and returns its output. It must exit with a given `exitCode`. */
async function queues(address: string, command: string, exitCode?: number): Promise<string> {
  let text = "";
  const say = (part: string) => {
    text += part;
  };
  const paint = painterFor(false);
  const output = {
    isTerminal: false,
    out: say,
    outBytes() {},
    error: say,
    paint,
    paintError: paint,
  };
  const code = await runProgram([
    "cli",
    "--wait",
    "60s",
    "--addr",
    address,
    "queues",
    ...command.split(" "),
  ], {
    output,
  });
  assert.equal(code, exitCode ?? code);
  return text;
}

Deno.test("walrus cli queues acquires jobs, lists and redrives dead letters, purges and seeks", async () => {
  await using node = await startTestNode();
  await using client = await WalrusClient.connect(node.address, LONG_TIMEOUT);
  const run = (command: string) => queues(node.address, command);
  await client.register("t");
  await client.produce("t", ["a", "b", "c"]);
  const { jobs }: Jobs = JSON.parse(await run("acquire t q --within 50s --lease 1h --json"));
  assert.equal(await run(`reject t q ${jobs[0]!.receipt} --reason unroutable`), "OK\n");
  await until(
    "it has its letter",
    async () => (await client.http<QueueDetails>(`GET ${PATH}`)).deadLetters === 1,
  );
  assert.match(await run("dead-letters t q"), /^id .* reason\n +0 +0 +0 +1 .* unroutable\n$/);
  assert.match(await run("redrive t q 0"), /^redriven .*\n +1 +0 +0\n$/);
  assert.match(await run("redrive t q 0"), /already redriven/);
  assert.equal(await run("purge t q --yes"), "OK 3 messages purged\n");
  assert.match(
    await run("seek t q --to earliest --dry-run"),
    /new\nt\/0 +3 +0\n.*replays up to 3 messages/,
  );
  assert.match(await run("seek t/0 q --to 1 --yes"), /after\nt\/0 +3 +1\nOK\n$/);
  const table = await run("acquire t q -n 2 --within 50s --lease 1h");
  assert.match(table, /^receipt .* value\n\S+ +0 +1 +1 +b\n\S+ +0 +2 +1 +c\n$/);
  const [, first, second] = table.match(/^\S+/gm)!;
  assert.equal(await run(`accept t q ${first}`), "OK\n");
  assert.match(await run("seek t q --to 2 --yes --json"), /^\{"changes":.*"from":2/);
  assert.match(await run(`release t q ${second}`), /Can't release the job/);
  assert.match(await run("seek t q --to tomorrow"), /Expected earliest, latest/);
});

Deno.test("walrus cli queues redrive exits with 1 if the queue has no room for all dead letters", async () => {
  await using node = await startTestNode();
  await using client = await WalrusClient.connect(node.address, LONG_TIMEOUT);
  await client.register("t");
  await client.produce("t", Array<string>(WAITING_MAX + 1).fill("job"));
  await until("all jobs are dead letters", async () => {
    const { jobs } = await client.http<Jobs>(`POST ${PATH}/acquire?limit=1000`);
    const receipts = jobs.map(({ receipt }) => receipt);
    if (receipts.length > 0) await client.http(`POST ${PATH}/reject`, { receipts });
    return (await client.http<QueueDetails>(`GET ${PATH}`)).deadLetters > WAITING_MAX;
  });
  assert.match(await queues(node.address, "redrive t q --all", EXIT.failure), /4,000 +0 +1\n/);
});

Deno.test("walrus cli queues lists, cancels and runs jobs by key, and gives each outcome", async () => {
  await using node = await startTestNode();
  await using client = await WalrusClient.connect(node.address, LONG_TIMEOUT);
  const run = (command: string, exitCode: number = EXIT.ok) =>
    queues(node.address, command, exitCode);
  await client.register("t");
  const later = { value: "remind \x1b[2J", delayMs: 3_600_000 };
  await client.produceMany("t", [
    { key: "a", value: "now" },
    { key: "a", ...later },
    { key: "b", ...later },
  ]);
  assert.match(await run("jobs t q --key b"), /0 +2 +delayed .* b +remind [^]*doesn't exist yet/);
  const { jobs }: Jobs = JSON.parse(await run("acquire t q --within 50s --lease 1h --json"));
  assert.match(await run("jobs t q -n 2"), /acquired[^]*delayed[^]*More jobs match/);
  assert.doesNotMatch(await run("jobs t q --state delayed -n 2"), /acquired|More jobs|\p{Cc}\[/u);
  assert.match(await run("cancel t q --key a", EXIT.failure), /0 +0 +running[^]*0 +1 +done +no/);
  await run(`reject t q ${jobs[0]!.receipt}`);
  assert.match(await run("cancel t q 0 1", EXIT.failure), /already cancelled/);
  assert.match(await run("cancel t q 0 9", EXIT.failure), /no job at this offset/);
  assert.match(await run("cancel t q --key c", EXIT.failure), /No job has this key/);
  for (const rest of ["", " 0", " 0 2 --key b"]) await run(`cancel t q${rest}`, EXIT.usage);
  const { ok, outcomes } = JSON.parse(await run("run t q --key b --json"));
  assert.deepEqual([ok, outcomes[0].code, outcomes[0].mayHaveRun], [true, "done", false]);
  assert.match(await run("jobs t q 0 2"), /^.*\n +0 +2 +available.*\n$/);
  await until("it is written", async () => /rejected/.test(await run("dead-letters t q --key a")));
  assert.doesNotMatch(await run("dead-letters t q --key b"), /rejected/);
});
