import assert from "node:assert/strict";
import { Consumer } from "../../client/consumer/consumer.ts";
import { decodePollResponse, encodePollResponse } from "../../wire/mod.ts";
import { concatBytes } from "../../world/mod.ts";
import { withCli } from "../../tests/helpers/cli_run.ts";

Deno.test("tail filters and counts on the node, in all partitions", () =>
  withCli(async ({ cli, client }) => {
    await client.createTopic("t", { partitions: 3 });
    await client.produceMany(
      "t",
      Array.from({ length: 5000 }, (_, id) => (
        {
          key: `k${id % 10}`,
          value: { id, note: id === 7 ? "Needle" : "" },
          headers: { even: `${id % 2 === 0}` },
        }
      )),
    );
    const count = async (flags: string) => (await cli(`tail t --count-only${flags}`)).out;
    assert.equal(await count(""), "5000\n");
    assert.equal(await count(" --header even=true"), "2500\n");
    assert.equal(await count(" --field id>=10 --field id<4010 --key k3"), "400\n");
    assert.equal(await count(" --key none --json"), '{"count":0}\n');
    assert.equal(await count(" --search id --until 10"), "30\n");
    assert.equal(await count(" --search id --from -2"), "6\n");
    assert.equal((await cli("tail t --no-follow --search needle --format %k")).out, "k7");
    const following = cli("tail t --from earliest --search late -n 1");
    await client.produce("t", "late");
    assert.equal((await following).out, "late\n");
    assert.equal((await cli("tail t --search a --group g")).code, 2);
  }));

Deno.test("tail --group starts at the earliest message, and commits exactly what it has written", () =>
  withCli(async ({ cli, client, hooks }) => {
    await client.createTopic("t");
    await client.produce("t", ["a", "b", "c", "d"]);
    assert.deepEqual(await cli("tail t --group g -n 1"), { code: 0, out: "a\n", error: "" });
    hooks.onWrite = () => {
      throw new Deno.errors.BrokenPipe();
    };
    assert.equal((await cli("tail t --group g --no-follow")).code, 141);
    assert.equal((await cli("get t --all")).code, 141);
    hooks.onWrite = () => {};
    assert.equal((await cli("tail t --group g --no-follow")).out, "b\nc\nd\n");
    assert.equal((await cli("tail t --group g --no-follow")).code, 3);
    assert.equal((await cli("get t --all")).out, "b\nc\nd\n");
  }));

Deno.test("An export has all partitions, in whichever order a response lists them", () =>
  withCli(async ({ cli, client }) => {
    await client.createTopic("t", { partitions: 7 });
    for (let at = 0; at < 7; at++) await client.produce(`t/${at}`, `${at}`);
    // A node of a cluster lists its own partitions before those that it has to ask for.
    const { poll } = Consumer.prototype;
    using restore = new DisposableStack();
    restore.defer(() => Consumer.prototype.poll = poll);
    Consumer.prototype.poll = async function (...args) {
      const response = await poll.apply(this, args);
      response.partitions.reverse();
      return decodePollResponse(concatBytes(encodePollResponse(response)));
    };
    assert.equal((await cli("tail t --no-follow --format %s")).out, "0123456");
    assert.equal((await cli("tail t --count-only")).out, "7\n");
  }));

Deno.test("An export with a gap exits with 1", () =>
  withCli(async ({ cli, client }) => {
    await client.createTopic("t");
    await client.produce("t", ["a", "b", "c"]);
    await client.http("POST /v1/topics/t/trim", { offset: 2 });
    for (const filter of ["", " --search c"]) {
      const { code, error, out } = await cli(`tail t --from 1 --no-follow${filter}`);
      assert.deepEqual([code, out], [1, "c\n"]);
      assert.match(error, /Skipped 1 message \(offset 1\)/);
      assert.equal((await cli(`tail t --no-follow${filter}`)).code, 0);
    }
  }));

Deno.test("Each command that accepts --json prints JSON", () =>
  withCli(async ({ cli }) => {
    const commands = [
      "topics create t",
      "topics alter t --config retention.ms=1d",
      "topics trim t latest --dry-run",
      "topics trim t latest",
      "topics trim t 0",
      "queues set t q",
      "queues purge t q",
      "queues delete t q",
      "groups reset g t --to earliest",
      "groups delete --pattern g --dry-run",
      "groups delete --pattern none",
      "groups delete g",
      "nodes expect 1",
      "damage accept --all",
      "topics delete t",
    ];
    for (const command of commands) {
      const { code, error, out } = await cli(`${command} --json`);
      assert.equal(code, 0, `${command}: ${error}`);
      assert.equal(typeof JSON.parse(out), "object", command);
    }
    assert.match((await cli("topics delete t")).error, /unknown topic t: nothing was deleted/);
    assert.equal((await cli("topics trim t 2026-02-31")).code, 2);
    assert.match((await cli("register t --config a=1\tb=2")).error, /each setting separately/);
  }));

Deno.test("tail prints exactly the messages of a time range, whatever their order", () =>
  withCli(async ({ cli, client }) => {
    await client.createTopic("t");
    const at = (minute: number) => `2026-01-01T10:${`${minute}`.padStart(2, "0")}:00Z`;
    const messages = [5, 20, 59, 1, 21, 40].map((n) => ({ value: `m${n}`, timestamp: at(n) }));
    await client.http("POST /v1/topics/t/messages", messages);
    const printed = async (flags: string) =>
      (await cli(`tail t ${flags}`)).out.replaceAll("\n", " ");
    assert.equal(await printed(`--until ${at(30)}`), "m5 m20 m1 m21 ");
    assert.equal(await printed(`--from ${at(10)} --until ${at(30)} --search m`), "m20 m21 ");
    assert.equal(await printed(`--since ${at(10)} --no-follow`), "m20 m59 m21 m40 ");
    assert.equal(await printed(`--until ${at(30)} --group g`), "m5 m20 ");
  }));
