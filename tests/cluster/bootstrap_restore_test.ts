import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { listBackups } from "../../server/features/backup/restore/mod.ts";
import { findFreePorts, launchOptions } from "../../tools/local/mod.ts";
import { DirectoryStore } from "../../world/real/directory_store.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { until, withCluster } from "./mod.ts";

function serve(flags: readonly string[]): Deno.ChildProcess {
  const { args, env, program } = launchOptions(Deno.env.get("WALRUS_EXECUTABLE"));
  const options = { args: [...args, "serve", "--client-port=0", ...flags], env };
  return new Deno.Command(program, { ...options, stderr: "piped" }).spawn();
}

/** Returns the log of a node, up to its exit or until it is ready. */
async function startupLog(flags: readonly string[]): Promise<string> {
  await using node = serve(flags);
  let log = "";
  for await (const text of node.stderr.pipeThrough(new TextDecoderStream())) {
    log += text;
    if (log.includes("Ready in")) break;
  }
  return log;
}

Deno.test("--bootstrap restore creates no second cluster if a volume returns during the download", () =>
  inFolder((folder) => {
    const bucket = new DirectoryStore(`${folder}/bucket`);
    Deno.mkdirSync(`${folder}/bucket`);
    const environment = { WALRUS_BUCKET: bucket.url, WALRUS_BACKUP_INTERVAL_MS: "1000" };
    return withCluster(environment, async ({ nodes: [old] }) => {
      await until("a backup exists", async () => (await listBackups(bucket)).length > 0);
      const [ownPort, peerPort, emptyPort] = findFreePorts(3) as [number, number, number];
      const join = `--join=127.0.0.1:${ownPort},127.0.0.1:${peerPort}`;
      await using empty = serve(
        [
          "--node-id=1",
          `--data-dir=${folder}/empty`,
          `--raft-port=${emptyPort}`,
          `--join=127.0.0.1:${ownPort}`,
        ],
      );
      empty.stderr.pipeTo(new WritableStream());
      // The peer is empty until the restore has written its first file. Then it has its old volume
      // again.
      await using _peer = createServer((socket) => {
        const port = existsSync(`${folder}/new/node.json`) ? old!.options.raftPort : emptyPort;
        pipeline(socket, connect(port, "127.0.0.1"), socket, () => {});
      }).listen(peerPort, "127.0.0.1");
      const flags = [
        "--node-id=2",
        `--data-dir=${folder}/new`,
        `--raft-port=${ownPort}`,
        join,
        `--bucket=${bucket.url}`,
        `--bootstrap=restore=${(await listBackups(bucket))[0]!.clusterId}`,
      ];
      assert.match(await startupLog(flags), /restore was cancelled/);
      assert.match(await startupLog(flags), /has not finished. If the cluster runs on other nodes/);
    }, { nodes: 1 });
  }));
