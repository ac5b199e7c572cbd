/**
 * Mirrors one Walrus node to another with `walrus cli`. `mirror_kafka_test.ts` has Kafka as the
 * source.
 */

import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { MirrorOperator } from "./mirror_operator.ts";
import { killAll, type RunningCluster, until, withCluster } from "./mod.ts";

const ONE_NODE = { nodes: 1 };

Deno.test("A mirror copies a topic with its offsets, survives a kill, and stops at a loss", () =>
  withCluster({}, (from) => withCluster({}, (to) => testMirror(from, to), ONE_NODE), ONE_NODE));

async function testMirror(from: RunningCluster, to: RunningCluster): Promise<void> {
  await using source = await WalrusClient.connect(from.cluster.addresses, LONG_TIMEOUT);
  await using target = await WalrusClient.connect(to.cluster.addresses, LONG_TIMEOUT);
  const operator = new MirrorOperator(to.cluster.addresses);
  const trimSource = (offset: number) =>
    new MirrorOperator(from.cluster.addresses).run(`topics trim orders ${offset}`);
  const untilCopied = (offset: number) =>
    until(`offset ${offset} is copied`, async () => {
      const { messages } = await source.fetch("orders", offset);
      assert.deepEqual((await target.fetch("orders", offset)).messages, messages);
      return messages.length > 0;
    });
  for (const topic of ["orders", "other"]) await source.register(topic);
  await source.produce("orders", ["a", "b", { key: "k", value: "c" }]);
  await trimSource(1);

  const start = `mirror start --from ${from.cluster.addresses} --exclude oth.*`;
  assert.match(await operator.run(`${start} --dry-run`), /1 topic, 1 partition, 2 records/);
  await assert.rejects(operator.run("mirror start"), /requires the source's address/);
  await operator.run(start);
  await untilCopied(1);
  await assert.rejects(target.produce("orders", "local"), /mirror/);
  await operator.run("mirror start --max-rate 5000000");
  assert.match(await operator.run("mirror status"), /except oth\.\*.*limit: 5\.0 MB\/s/s);

  await operator.run("mirror pause");
  await killAll(to.nodes);
  await source.produce("orders", ["d", "e"]);
  await trimSource(4);
  await to.restart();
  await operator.run("mirror resume");
  const command = await operator.awaitAdvice("orders");
  assert.match(command, /^mirror skip/);
  await assert.rejects(operator.run("check"), /orders/);
  await operator.run(command);
  await untilCopied(4);

  await assert.rejects(operator.run("mirror remove"), /--keep-topics/);
  await operator.run("mirror remove --keep-topics");
  assert.equal((await target.produce("orders", "local")).offset, 5);
}
