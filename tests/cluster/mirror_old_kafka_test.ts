/**
 * Moves a distant Kafka 2.8 by docs/guides/migrate-from-kafka.md. It has all three message formats,
 * 2,000 groups, and retention that overtakes the first copy.
 */

import assert from "node:assert/strict";
import { runProgram } from "../processes.ts";
import { Clients, install, type Side } from "../conformance/mirror/clients.ts";
import { startOldKafka } from "../conformance/mirror/old_kafka.ts";
import { MirrorOperator } from "./mirror_operator.ts";
import { clientSource, PYTHON, startProgram, stepsOf, until, withCluster } from "./mod.ts";

const APPLICATIONS = clientSource("old_kafka.py");
const TOPICS = ["orders", "stamped", "_schemas", "logs"];

/**
 * Returns the records as Java reads them. Format v0 has no timestamp type, and v2 always has one.
 */
async function recordsOf(clients: Clients, side: Side): Promise<string[]> {
  const lines = await clients.run(side, `read ${TOPICS}`);
  return lines.map((line) => line.replace(" -1 -1 ", " 0 -1 "));
}

Deno.test("An old and distant Kafka moves in without skip or --force", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const clients = cleanup.use(new Clients(await install()));
  const kafka = await startOldKafka(cleanup);
  await runProgram(PYTHON, [APPLICATIONS, kafka.addresses, "fill"]);
  const producer = startProgram([PYTHON, APPLICATIONS, kafka.addresses, "log"], () => {});
  cleanup.defer(() => producer.kill("SIGKILL"));
  await until("Kafka compacts and deletes", async () => {
    const schemas = await clients.run(kafka, "read _schemas");
    const [logs] = await clients.run(kafka, "offsets logs");
    return schemas.filter((line) => line.includes("duplicate")).length === 1 &&
      !logs!.startsWith("logs-0 0 ");
  });
  await withCluster({}, async ({ cluster }) => {
    const operator = new MirrorOperator(cluster.addresses);
    assert.match(
      await operator.run(`mirror start --from ${kafka.far} --dry-run`),
      /are converted.*_schemas/,
    );
    await operator.run(`mirror start --from ${kafka.far} --max-rate 100KiB`);
    await until(
      "retention overtakes the copy",
      async () => /during the first copy/.test(await operator.run("mirror status")),
    );
    await operator.run("mirror start --max-rate 0");
    await until(
      "the copy catches up",
      async () => ((await operator.status()).lagRecords ?? Infinity) < 50,
    );
    await producer.kill("SIGKILL");
    await until("both sides have the same offsets", async () => {
      assert.deepEqual(
        await clients.run(cluster, "offsets logs"),
        await clients.run(kafka, "offsets logs"),
      );
      return true;
    });
    await operator.run("check --within 60s");
    await stepsOf(t)("the promotion", async () => {
      assert.match(
        await operator.run("mirror promote --all"),
        /^OK promoted 4 topics.* 2,000 groups/,
      );
    });
    const records = await recordsOf(clients, cluster);
    assert.deepEqual(records, await recordsOf(clients, kafka));
    assert.equal(records.filter((line) => /^orders 0 \d+ 0 -1 /.test(line)).length, 800);
    const read = await runProgram(PYTHON, [
      clientSource("mirror.py"),
      cluster.addresses,
      ...TOPICS,
    ]);
    assert.deepEqual(read.split("\n").slice(0, -1).sort(), records);
    const offsets = await runProgram(PYTHON, [APPLICATIONS, cluster.addresses, "offsets"]);
    assert.equal(offsets, Array.from({ length: 2000 }, (_, n) => `${n}\n`).join(""));
  });
});
