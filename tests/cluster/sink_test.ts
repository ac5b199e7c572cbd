/** Runs the SQLite sink of the guide, with failing inserts, kills, two members and a producer. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { DatabaseSync } from "node:sqlite";
import { WalrusClient } from "../../client/mod.ts";
import { ROOT } from "../../packaging/tools.ts";
import type { GroupDetails } from "../../server/protocols/http/api.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { filesIn, realLogFiles } from "../helpers/real_logs.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { blocksIn, Project, Started } from "../npm/project.ts";
import { until, withCluster } from "./mod.ts";

const SINK = blocksIn("docs/guides/consumers.md").find(({ detail }) => detail === "sink.js")!.text;
const EARLY_COMMIT = `for (const { partition, offset } of messages.slice(-1)) {
  await client.commit("logs/" + partition, offset + 1, { group: "sink" });
}`;
const FILES = realLogFiles().length > 0 ? realLogFiles() : filesIn(`${ROOT}docs/guides`, ".md");
const LINES = FILES.flatMap((path) => Deno.readTextFileSync(path).split("\n"));

/** Returns the number of acknowledged messages that the database lacks in the end. */
async function countLost(program: string, { addresses, folder }: Record<string, string>) {
  await using resources = new AsyncDisposableStack();
  const client = resources.use(await WalrusClient.connect(addresses!, LONG_TIMEOUT));
  const project = new Project(folder!);
  project.write("sink.js", program);
  const imports = { "@walrus/walrus/client": `${ROOT}client/mod.ts` };
  project.write("deno.json", JSON.stringify({ imports }));
  const env = { ...Deno.env.toObject(), WALRUS_ADDR: addresses };
  const options = { cwd: folder, env, detached: true };
  // `project.start()` would need Bash, and `test:cluster` needs only Deno.
  const start = () =>
    resources.use(new Started(spawn(Deno.execPath(), ["run", "-A", "sink.js"], options)));
  const sent = new Set<string>();
  const produce = async (count: number) => {
    const lines = Array.from({ length: count }, (_, i) => LINES[(sent.size + i) % LINES.length]!);
    const written = await client.produceMany("logs", lines.map((value) => ({ key: value, value })));
    written.forEach(({ offset, partition }, i) => sent.add(`${partition} ${offset} ${lines[i]}`));
  };
  const produceUntilShares = (shares: string) =>
    until(`the members have ${shares} partitions`, async () => {
      await produce(50);
      const { members } = await client.http<GroupDetails>("GET /v1/groups/sink");
      return members.map(({ partitionCount }) => partitionCount).join() === shares;
    });

  await client.createTopic("logs", { partitions: 4 });
  await produce(3000);
  const first = start();
  await produceUntilShares("4");
  const db = resources.adopt(new DatabaseSync(`${folder}/logs.db`), (each) => each.close());
  db.exec(`PRAGMA busy_timeout = 60000;
    CREATE TRIGGER fault BEFORE INSERT ON logs WHEN new.pos % 300 = 299
    BEGIN SELECT RAISE(ABORT, 'the insert failed'); END`);
  await produce(3000);
  await until("an insert has failed", () => /the insert failed/.test(first.output));
  Deno.kill(first.pid, "SIGTERM");
  assert.equal(await first.ended(), 0, first.output);
  db.exec("DROP TRIGGER fault");

  const [victim, survivor] = [start(), start()];
  await produceUntilShares("2,2");
  db.exec("BEGIN EXCLUSIVE"); // The victim dies with messages that it has not stored.
  await produce(1000);
  Deno.kill(victim.pid, "SIGKILL");
  db.exec("COMMIT");
  await produceUntilShares("4");
  start();
  await produceUntilShares("2,2");
  Deno.kill(survivor.pid, "SIGTERM");
  await produceUntilShares("4");
  assert.equal(await survivor.ended(), 0, survivor.output);

  await until("the group has no lag", async () => {
    const offsets = await client.offsets("logs", { group: "sink" });
    return offsets.every((each) => each.committedOffset === each.lastStableOffset);
  });
  const rows = db.prepare("SELECT * FROM logs").all();
  return sent.difference(new Set(rows.map((row) => `${row.part} ${row.pos} ${row.line}`))).size;
}

function withLost(program: string, verify: (lost: number) => void): Promise<void> {
  return inFolder((folder) =>
    withCluster({}, async ({ cluster: { addresses } }) => {
      verify(await countLost(program, { addresses, folder }));
    })
  );
}

Deno.test("The guide's SQLite sink loses nothing", () =>
  withLost(SINK, (lost) => assert.equal(lost, 0)));

Deno.test("The sink loses messages with a planted early commit", () =>
  withLost(
    SINK.replace('db.exec("BEGIN', `${EARLY_COMMIT} $&`).replace("group:", "autoCommit: true, $&")
      .replace(".each(", ".each(async "),
    (lost) => assert.ok(lost > 0),
  ));
