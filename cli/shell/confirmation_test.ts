import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import type { Group, Queue, Topic } from "../../server/protocols/http/api.ts";
import { LONG_TIMEOUT } from "../../tests/helpers/client/mod.ts";
import { fake } from "../../tests/helpers/fake.ts";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import { FailureError, type Output, painterFor } from "../common/mod.ts";
import type { ShellDeps } from "./parts.ts";
import { shellCommands } from "./shell_commands.ts";

/**
 * Runs a command as on a terminal. It declines, or else confirms after `meanwhile`. Returns the
 * question, or "" if there was none.
 */
async function questionOf(
  client: WalrusClient,
  line: string,
  meanwhile?: () => Promise<unknown>,
): Promise<string> {
  let asked = "";
  const commands = shellCommands(fake<ShellDeps>({
    output: fake<Output>({ out() {}, paint: painterFor(false) }),
    prefix: "",
    warn: (text) => asked += `${text} `,
    standardInput: null,
    withClient: async (action) => {
      await action(client);
    },
    async confirm(question) {
      asked += question;
      await meanwhile?.();
      return meanwhile !== undefined;
    },
  }));
  const [name, ...words] = line.split(" ");
  const command = commands.find((command) => command.name() === name)!;
  await command.parseAsync(words, { from: "user" }).catch((error) => {
    if (asked === "" || !(error instanceof FailureError)) throw error;
  });
  return asked;
}

Deno.test("walrus cli says how many messages a command would delete, and asks first", async () => {
  await using node = await startTestNode();
  await using client = await WalrusClient.connect(node.address, LONG_TIMEOUT);
  const ask = (line: string) => questionOf(client, line);
  assert.equal(await ask("register t --config retention.ms=30d"), "");
  await ask("queues set t q");
  assert.equal(await ask("queues purge t q"), "");
  await client.produce("t", ["a", "b", "c"]);
  assert.equal(await ask("register t --partitions 1 --config retention.ms=1d"), "");
  assert.equal(await ask("topics trim t 0"), "");

  assert.match(await ask("register t --config retention.ms=7"), /delete up to 3 messages/);
  assert.match(await ask("register t --config cleanup.policy=compact"), /up to 3 messages/);
  assert.match(await ask("topics alter t --config retention.ms=7"), /delete up to 3 messages/);
  assert.match(await ask("register t --partitions 2"), /increases to 2/);
  assert.equal(
    await ask("topics trim t 2"),
    "The queue q loses up to 2 unfinished messages. Delete up to 2 messages of t?",
  );
  await client.http("POST /v1/groups/g/reset", { topic: "t", offset: 2 });
  assert.doesNotMatch(await ask("topics trim t 2"), /group/);
  for (const line of ["trim t latest", "delete t", "alter t --config retention.ms=7"]) {
    assert.match(await ask(`topics ${line}`), /group g loses up to 1 .* queue q loses up to 3 /);
  }
  assert.match(await ask("queues purge t q"), /Discard 3 available/);
  assert.match(await ask("queues seek t q --to 2"), /skips up to 2 messages/);
  assert.match(await ask("queues delete t q"), /with 3 unacknowledged/);
  assert.match(await ask("nodes remove 9 --accept-loss"), /unknown number/);
  const { messageCount, partitionCount, retention } = await client.http<Topic>("GET /v1/topics/t");
  assert.deepEqual([messageCount, partitionCount, retention.ms], [3, 1, 86_400_000]);

  assert.match(await ask("topics trim t 1 --yes"), /^The queue q [^?]*$/);
  assert.match(await ask("register t --partitions 2 --yes"), /increases to 2[^?]*$/);
  assert.match(await ask("topics trim t/0 2"), /Delete up to 1 message /);
  assert.match(await ask("topics alter t --config retention.ms=7 --yes"), /queue q loses[^?]*$/);
});

Deno.test("walrus cli applies what its prompt showed, or nothing", async () => {
  await using node = await startTestNode();
  await using client = await WalrusClient.connect(node.address, LONG_TIMEOUT);
  const produce = () => client.produce("t", ["a", "b", "c"]);
  const refused = (line: string, meanwhile: () => Promise<unknown>) =>
    assert.rejects(questionOf(client, line, meanwhile), /nothing was done/, line);
  for (const line of ["register t", "queues set t q"]) await questionOf(client, line);
  await produce();
  for (const line of ["queues purge t q", "queues seek t q --to latest"]) {
    await questionOf(client, line, produce);
    assert.equal((await client.http<Queue>("GET /v1/topics/t/queues/q")).available, 3, line);
  }
  for (const line of ["purge t q", "seek t q --to 0", "discard t q --all", "delete t q"]) {
    await refused(`queues ${line}`, async () => {
      await client.http("DELETE /v1/topics/t/queues/q");
      await questionOf(client, "queues set t q");
    });
  }
  for (const line of ["queues discard t q", "queues redrive t q", "damage accept --yes"]) {
    await assert.rejects(questionOf(client, line), /or --all/);
  }
  const commit = (offset: number) => client.http("POST /v1/groups/g/reset", { topic: "t", offset });
  await commit(1);
  await refused("groups delete g", () => commit(2));
  await questionOf(client, "groups delete --pattern *", () => commit(3));
  assert.equal((await client.http<Group>("GET /v1/groups/g")).lag, 6);
  for (const line of ["topics alter t", "register t"]) {
    await refused(`${line} --config retention.ms=7`, async () => {
      await client.http("DELETE /v1/topics/t");
      await client.register("t");
      await produce();
    });
  }
});

Deno.test("walrus cli doesn't confirm a purge that would omit an unavailable partition", async () => {
  const queue = { available: 1, delayed: 0, partitions: [], unavailablePartitions: 1 };
  const client = fake<WalrusClient>({ http: () => Promise.resolve(queue) } as object);
  await assert.rejects(questionOf(client, "queues purge t q"), /Nothing was purged. A partition/);
});
