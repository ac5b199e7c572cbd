import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import type { Topic } from "../../server/protocols/http/api.ts";
import { LONG_TIMEOUT } from "../../tests/helpers/client/mod.ts";
import { fake } from "../../tests/helpers/fake.ts";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import { FailureError, type Output, painterFor } from "../common/mod.ts";
import type { ShellDeps } from "./parts.ts";
import { shellCommands } from "./shell_commands.ts";

/** Runs a command as on a terminal, and declines. Returns the question, or "" if there was none. */
async function questionOf(client: WalrusClient, line: string): Promise<string> {
  let asked = "";
  const commands = shellCommands(fake<ShellDeps>({
    output: fake<Output>({ out() {}, paint: painterFor(false) }),
    prefix: "",
    warn: (text) => asked += `${text} `,
    standardInput: null,
    withClient: async (action) => {
      await action(client);
    },
    confirm(question) {
      asked += question;
      return Promise.resolve(false);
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
    "The queue q loses up to 2 unfinished messages. Delete 2 messages of t?",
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
  assert.match(await ask("topics trim t/0 2"), /Delete 1 message /);
  assert.match(await ask("topics alter t --config retention.ms=7 --yes"), /queue q loses[^?]*$/);
});
