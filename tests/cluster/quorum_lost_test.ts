import assert from "node:assert/strict";
import { startCommand } from "./command.ts";
import { killAll, READY_TIMEOUT_MS, requestOnce, withCluster } from "./mod.ts";
import { pause } from "./load.ts";

const RUNBOOK = new URL("../../docs/operating/runbooks/recovery.md", import.meta.url);

Deno.test("The runbook for a lost quorum makes three nodes from the surviving disks", () =>
  withCluster({}, async ({ nodes, restart }) => {
    const survivor = nodes[0]!;
    const { clientPort, dataDir } = survivor.options;
    assert.equal(await requestOnce(clientPort, "REGISTER t"), "OK");
    for (let n = 0; n < 3; n++) assert.equal(await requestOnce(clientPort, `PUT t m${n}`), "OK");
    assert.equal(await requestOnce(clientPort, "GET t"), "OK m0");
    // The survivor may not be part of the last write quorum.
    await pause(1000);
    await killAll(nodes);
    const other = `${nodes[1]!.options.dataDir}.old`;
    await Deno.rename(nodes[1]!.options.dataDir, other);
    await Deno.remove(nodes[2]!.options.dataDir, { recursive: true });

    const [review, restore] = (await Deno.readTextFile(RUNBOOK)).matchAll(
      /^ +walrus (restore .*)/gm,
    )
      .map(([, words]) => words!.replace("/var/lib/walrus", dataDir).replace("/mnt/db2", other));
    const identity = await Deno.readTextFile(`${dataDir}/node.json`);
    const inside = startCommand(`${restore} --data-dir ${dataDir}/new/node --yes`, {});
    assert.equal(await inside.code, 1, inside.text);
    assert.match(inside.text, /is inside/);
    for (const [words, code] of [[review!, 0], [restore!, 1], [`${restore} --yes`, 0]] as const) {
      assert.equal(await Deno.readTextFile(`${dataDir}/node.json`), identity);
      const run = startCommand(words, {});
      assert.equal(await run.code, code, run.text);
      assert.match(
        run.text,
        /(SOURCE .*last activity.*){2}KEPT +1 topic, 1 partition, 3 offsets.*revoked ACLs may return.*needs about/s,
      );
    }
    survivor.start();
    await survivor.ready({ timeoutMs: READY_TIMEOUT_MS });
    await restart();
    for (const n of [1, 2]) {
      assert.equal(await requestOnce(nodes[n]!.options.clientPort, "GET t"), `OK m${n}`);
    }
  }));
