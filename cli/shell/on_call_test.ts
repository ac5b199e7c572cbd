import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../../tests/helpers/client/mod.ts";
import { until } from "../../tests/cluster/load.ts";
import { fake } from "../../tests/helpers/fake.ts";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import { type Output, painterFor } from "../common/mod.ts";
import type { ShellDeps } from "./parts.ts";
import { shellCommands } from "./shell_commands.ts";

const HOUR_MS = 3_600_000;

function testOnCall(
  name: string,
  test: (cli: (line: string) => Promise<string>, client: WalrusClient) => Promise<void>,
): void {
  Deno.test(name, async () => {
    await using node = await startTestNode();
    await using client = await WalrusClient.connect(node.address, {
      ...LONG_TIMEOUT,
      clientId: "shop",
    });
    await client.createTopic("t", { partitions: 2 });
    await test(async (line) => {
      let text = "";
      const out = (data: string | Uint8Array) => {
        text += typeof data === "string" ? data : new TextDecoder().decode(data);
      };
      const commands = shellCommands(fake<ShellDeps>({
        output: fake<Output>({ out, outBytes: out, paint: painterFor(false) }),
        prefix: "",
        confirm: null,
        interruptible: (run) => run(new AbortController().signal),
        withClient: async (action) => {
          await action(client);
        },
      }));
      const [name, ...words] = line.split(" ");
      await commands.find((command) => command.name() === name)!.parseAsync(words, {
        from: "user",
      });
      return text;
    }, client);
  });
}

testOnCall(
  "clients names a flood, also one with a connection for each request",
  async (cli, client) => {
    await client.produce("t", "quiet");
    const headers = {
      "connection": "close",
      "user-agent": "flood\x9b",
      "content-type": "application/x-ndjson",
    };
    for (const topic of ["t", "t", "t", "missing"]) {
      const body = "line\n".repeat(1000);
      await (await fetch(`http://${client.address}/v1/topics/${topic}/messages`, {
        method: "POST",
        headers,
        body,
      })).text();
    }
    const [, first, second] = (await cli("clients")).split("\n");
    assert.match(
      first!,
      /^- +127\.0\.0\.1 +100% .* t, missing +http flood\\.*404: unknown topic missing/,
    );
    assert.match(second!, /^shop /);
    await client.createTopic("a");
    await client.put("a", "x");
    assert.match(await cli("clients --topic a"), /^client.*\n.* a +text +-\n$/);
    assert.match(
      await (await fetch(`http://${client.address}/metrics`)).text(),
      /walrus_topic_size_bytes{topic="t"} \d{5}\n/,
    );
    assert.match(await cli("topics --by-size"), /\nt .*\na /);
  },
);

testOnCall("tail --until and topics trim take a time for all partitions", async (cli, client) => {
  for (const name of ["t/0", "t/1"]) {
    await client.produce(
      name,
      [5, 3, 1].map((hours) => ({ value: `${hours}h`, timestampMs: Date.now() - hours * HOUR_MS })),
    );
  }
  assert.match(await cli("topics trim t 2h --dry-run"), /t\/0 +0 +2 +2\nt\/1 +0 +2 +2\n$/);
  assert.equal(await cli("tail t --from 4h --until 2h --group g"), "3h\n3h\n");
  assert.match(await cli("groups"), /\ng +empty +0 +2 +2 +(1 ?h|60 ?m)/);
  assert.match(await cli("topics trim t 2h"), /OK 4 messages deleted/);
  assert.equal(await cli("tail t --until 3"), "1h\n1h\n");
});

testOnCall(
  "Discarded and deleted dead letters don't count, and are not redriven",
  async (cli, client) => {
    const queue = client.queue("t", "q", { autoAccept: true });
    const awaitCount = async (count: number) => {
      await until(
        `the queue counts ${count}`,
        async () =>
          (await client.http<{ deadLetters: number }>("GET /v1/topics/t/queues/q")).deadLetters ===
          count,
      );
      assert.equal((await Array.fromAsync(queue.deadLetters())).length, count);
    };
    for (const name of ["t/0", "t/1"]) {
      await client.produce(name, ["a", "b", "c"]);
    }
    for await (const job of queue) if (await job.reject() && queue.report.rejected === 6) break;
    await awaitCount(6);
    assert.equal(await cli("queues discard t q 4"), "OK 1 dead letter discarded\n");
    await assert.rejects(queue.discard({ deadLetterOffset: 4 }), { code: "unknownDeadLetter" });
    await cli("topics trim dlq.t.q 2");
    await awaitCount(3);
    assert.match(await cli("queues dead-letters t q"), /^id.*\n 2 .*\n 3 .*\n 5 .*\n$/);
    assert.deepEqual(await client.http("POST /v1/topics/t/queues/q/discard?before=3"), {
      discarded: 1,
    });
    assert.equal(await cli("queues discard t q --all"), "OK 2 dead letters discarded\n");
    assert.deepEqual(await queue.redriveAll(), { redriven: 0, deleted: 0, remaining: 0 });
  },
);
