import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import type { KeyPage, Message, MessagePage } from "../../server/protocols/http/api.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { avroRecord, TestRegistry } from "../helpers/test_registry.ts";
import { inFolder, skippable, WHY_NOT_LINUX } from "../helpers/world/mod.ts";
import { startCommand } from "./command.ts";
import { withCluster } from "./mod.ts";

Deno.test("A node with a schema registry", ({ step }) =>
  inFolder(async (folder) => {
    await using registry = new TestRegistry();
    await Deno.writeTextFile(`${folder}/credentials`, "walrus:sesame\n");
    const environment = {
      WALRUS_SCHEMA_REGISTRY: registry.url,
      WALRUS_SCHEMA_REGISTRY_CREDENTIALS_FILE: `${folder}/credentials`,
    };
    await withCluster(environment, async ({ nodes: [node] }) => {
      await using client = await WalrusClient.connect(node!.clientAddress, LONG_TIMEOUT);
      const read = (topic: string, query = "") =>
        client.http<MessagePage>(`GET /v1/topics/${topic}/messages?decode=true&${query}`);
      const search = async (
        topic: string,
        query: string,
        direction: "after" | "before" = "after",
      ) => {
        const pages = [await read(topic, query + (direction === "after" ? "&offset=0" : ""))];
        while (!pages.at(-1)!.isEnd) {
          pages.push(await read(topic, `${query}&${direction}=${pages.at(-1)![direction]}`));
        }
        return {
          offsets: pages.flatMap(({ messages }) => messages.map(({ offset }) => offset)).sort((
            a,
            b,
          ) => a - b),
          undecoded: pages.reduce((sum, page) => sum + (page.undecoded ?? 0), 0),
        };
      };
      const cli = async (words: string, input = "") => {
        const run = startCommand(`cli ${words}`, { WALRUS_ADDR: node!.clientAddress });
        run.child.stdin.end(input);
        await run.code;
        return run.text;
      };
      for (const topic of ["orders", "hostile", "binary"]) await client.register(topic);
      // The long name makes the JSON much larger than the message.
      const name = "n".repeat(2000);
      const numbers = Array.from({ length: 1500 }, (_, i) => i);
      const order = registry.add(
        "orders-value",
        avroRecord("Order", { user: avroRecord("User", { id: "long" }), [name]: "null" }),
      );
      registry.add("orders-key", '"string"');
      const lines = numbers.map((id) => `{"user":{"id":${id}},"${name}":null}\n`);

      await step("encodes and decodes for the CLI", async () => {
        assert.match(
          await cli(
            'put orders - --value-schema latest --key "k" --key-schema 1',
            `${lines.join("")}{"user":{"id":"x"}}\n`,
          ),
          /line 1501: .*\$.user.id: expected long.*Lines 1 to 1500 are stored/s,
        );
        assert.equal(await cli("tail orders --from earliest -n 1499"), lines.slice(0, -1).join(""));
        for (const line of lines.slice(0, 2)) {
          assert.equal(
            await cli("tail orders --from earliest --group g -n 1 --format %k%s\\n"),
            `"k"${line}`,
          );
        }
        assert.equal(await cli("tail orders --from earliest -n 1 --raw"), "\0\0\0\0\x01\0");
        assert.equal(registry.requests[0]!.authorization, `Basic ${btoa("walrus:sesame")}`);
      });

      await step(
        "pages and searches in both directions, and counts what it can't decode",
        async () => {
          await client.produce("orders", [order(2, 2), '{"user":{"id":7}}']);
          for (const direction of ["after", "before"] as const) {
            assert.deepEqual(await search("orders", "field=user.id=7", direction), {
              offsets: [7, 1501],
              undecoded: 1,
            });
            assert.deepEqual(
              (await search("orders", "key=k&search=USER&limit=1000", direction)).offsets,
              numbers,
            );
          }
          await client.http("POST /v1/topics", {
            name: "table",
            settings: { "cleanup.policy": "compact" },
          });
          await client.produce("table", { key: "a", value: order(2) });
          const { messages } = await client.http<KeyPage>("GET /v1/topics/table/keys?decode=true");
          assert.equal(messages[0]!.decoded?.value?.json, lines[1]!.trim());
          assert.equal(await cli("lookup table a"), lines[1]);
        },
      );

      await step("finds each key as it is shown", async () => {
        await client.http("POST /v1/topics", {
          name: "items",
          settings: { "cleanup.policy": "compact" },
        });
        const first = registry.add("items-key", avroRecord("K", { id: "int" }));
        const second = registry.add("items-key", avroRecord("K", { id: "long" }));
        const time = [0, 0, 1, 160, 0, 0, 0, 7];
        const keys = [
          first(2),
          second(4),
          first(6, ...time),
          second(6, ...time, ...time),
          second(6, ...time, 0, 0, 0, 1),
        ];
        await client.produce("items", keys.map((key, at) => ({ key, value: `v${at}` })));
        const list = async (search = "") =>
          (await client.http<KeyPage>(
            `GET /v1/topics/items/keys?decode=true&search=${encodeURIComponent(search)}`,
          )).messages;
        const messages = await list();
        assert.equal(
          messages[1]!.decoded!.key!.json,
          '{"key":{"id":3},"windowStart":1786706395143}',
        );
        for (const message of messages) {
          assert.deepEqual(await list(message.decoded!.key!.json!), [message]);
        }
        assert.equal(await cli('lookup items {"id":1}'), "v0\n");
        assert.match(await cli('lookup items {"id":9}'), /has no value/);
      });

      await step("finds a key whose JSON has another encoding", async () => {
        await client.http("POST /v1/topics", {
          name: "mixed",
          settings: { "cleanup.policy": "compact" },
        });
        const union = registry.add("mixed-key", avroRecord("K", { u: ["int", "long"] }));
        const proto = registry.add(
          "mixed-key",
          'syntax = "proto3"; message A { int32 a = 1; } message B { int32 b = 1; }',
          "PROTOBUF",
        );
        const old = registry.add("mixed-key", avroRecord("K", { id: "int" }));
        const json = registry.add("mixed-key", { required: ["name"] }, "JSON");
        const latest = registry.add("mixed-key", {
          type: "record",
          name: "K",
          fields: [{ name: "id", type: "int" }, { name: "region", type: "int", default: 0 }],
        });
        const keys = Object.entries({
          '{"u":1}': union(2, 2),
          '{"a":1}': proto(0, 8, 1),
          '{"b":1}': proto(2, 2, 8, 1),
          '{"id":1}': old(2),
          '{ "id": 1, "region": 0 }': latest(2, 0),
          '{"id":2}': latest(4, 0),
          "{}": json(0x7b, 0x7d),
        });
        await client.produce("mixed", keys.map(([value, key]) => ({ key, value })));
        for (const [shown] of keys) {
          const { value } = await client.http<Message>(
            `GET /v1/topics/mixed/keys/${encodeURIComponent(shown)}?decode=true`,
          );
          assert.equal(value, shown);
        }
      });

      await step("reports a missing key among numbers that resemble schema ids", async () => {
        await client.http("POST /v1/topics", {
          name: "times",
          settings: { "cleanup.policy": "compact" },
        });
        await client.produce(
          "times",
          numbers.slice(0, 20).map((i) => ({
            key: Uint8Array.of(0, 0, 1, 160, i, 0, 0, 0),
            value: "v",
          })),
        );
        const before = registry.requests.length;
        await assert.rejects(
          client.http("GET /v1/topics/times/keys/5?decode=true"),
          /has no value/,
        );
        assert.equal(
          registry.requests.slice(before).filter(({ path }) => path.includes("/ids/")).length,
          2,
        );
        const named = registry.add("shop.Name", '"string"');
        await client.produce("times", [
          { key: named(4, 97, 98), value: "eight bytes" },
          { key: named(6, 97, 98, 99), value: "found" },
        ]);
        assert.equal(await cli('lookup times "abc"'), "found\n");
      });

      await step("answers hostile schemas and payloads with errors, and goes on", async () => {
        const code = `a;Deno.writeTextFileSync("${folder}/escaped","");b`;
        const bomb = numbers.slice(1, 40).reduce(
          (inner, i) => avroRecord(`R${i}`, { a: inner, b: `R${i - 1}` }),
          avroRecord("R0", {}),
        );
        const cases: [Uint8Array, RegExp][] = [
          [registry.add("a", avroRecord("R", { next: "R" }))(), /never ends/],
          [
            registry.add("b", { type: "array", items: "null" })(0x80, 0x80, 0x80, 0x80, 0x10),
            /claims more items/,
          ],
          [registry.add("c", avroRecord("R", { [code]: "int" }))(0), /invalid field name/],
          [
            registry.add("d", `message M { optional int32 ${code} = 1; }`, "PROTOBUF")(0),
            /invalid schema/,
          ],
          [registry.add("e", bomb)(), /memory|takes more/],
        ];
        await client.produce("hostile", cases.map(([value]) => value));
        const [{ messages }, other] = await Promise.all([
          read("hostile"),
          read("orders", "offset=0&limit=1000"),
        ]);
        for (const [i, [, error]] of cases.entries()) {
          assert.match(messages[i]!.decoded!.value!.error!, error);
        }
        assert.equal(other.undecoded, undefined);
        assert.throws(() => Deno.statSync(`${folder}/escaped`));

        registry.add("hostile-value", { pattern: "^(a+)+$" }, "JSON");
        const slow = client.http("POST /v1/topics/hostile/messages?valueSchema=latest", {
          value: `"${"a".repeat(60)}!"`,
        }).catch(String);
        assert.equal(
          await Promise.race([slow, client.produce("hostile", "plain").then(() => "first")]),
          "first",
        );
        assert.match(`${await slow}`, /takes more than/);
        await assert.rejects(
          client.http("POST /v1/topics/hostile/messages?valueSchema=..@1", { value: "1" }),
          /invalid subject/,
        );
      });

      await step(
        "doesn't flood the registry, and keeps its schemas when that is down",
        async () => {
          const before = registry.requests.length;
          const startMs = performance.now();
          await client.produce("binary", numbers.map((i) => Uint8Array.of(0, 0, 1, i >> 8, i)));
          assert.equal((await search("binary", "field=a=1")).undecoded, numbers.length);
          assert.ok(registry.requests.length - before <= 11 + (performance.now() - startMs) / 1000);
          await client.produce("orders", registry.add("new", '"int"')(2));
          assert.equal((await read("orders", "limit=1")).messages[0]!.decoded?.value?.json, "1");
          await client.produce("orders", registry.add("newer", '"int"')(2));
          await registry[Symbol.asyncDispose]();
          const [known, unknown] = (await read("orders", "limit=2")).messages;
          assert.equal(known!.decoded?.value?.json, "1");
          assert.match(unknown!.decoded!.value!.error!, /registry is unavailable/);
        },
      );
    }, { nodes: 1 });
  }));

Deno.test("Code in the sandbox can't use files, the network, processes or the environment", async () => {
  const code = `
    import { serveConversions } from "${import.meta.resolve("../../cli/workers/schema_worker.ts")}";
    await serveConversions();
    for (const attempt of [
      () => Deno.readFile(Deno.execPath()), () => Deno.makeTempFile(), () => Deno.connect({ port: 1 }),
      () => new Deno.Command("/bin/sh").output(), () => process.env.HOME, () => Deno.dlopen("libc.so.6", {}),
    ]) console.log(await Promise.try(attempt).then(() => "allowed", ({ name }) => name));`;
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", code],
    stdin: "null",
  }).output();
  assert.equal(new TextDecoder().decode(stdout), `\n${"NotCapable\n".repeat(6)}`);
});

Deno.test(
  skippable("The sandbox can open no file, even where no permission is checked", WHY_NOT_LINUX),
  async () => {
    // This is the case of `import()` in a compiled program.
    const code = `
    import { serveConversions } from "${import.meta.resolve("../../cli/workers/schema_worker.ts")}";
    Deno.permissions.revokeSync = () => ({ state: "prompt" });
    await serveConversions();
    console.log(await Deno.readFile("/etc/passwd").then(() => "allowed", String));`;
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["eval", code],
      stdin: "null",
    }).output();
    assert.match(new TextDecoder().decode(stdout), /Too many open files/);
  },
);
