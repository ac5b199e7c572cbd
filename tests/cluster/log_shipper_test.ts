/** Runs the recipe of docs/guides/ship-logs.md, with the real rsyslog and logrotate. */

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import * as fs from "node:fs";
import { WalrusClient } from "../../client/mod.ts";
import { blocksOf } from "../docs/doc_blocks.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder, skippable, whyNotInstalled } from "../helpers/world/mod.ts";
import { pause, until, withCluster } from "./mod.ts";

const GUIDE = new URL("../../docs/guides/ship-logs.md", import.meta.url);

Deno.test({
  ...skippable(
    "The guide's rsyslog loses no line to late writes, an outage, rotations and restarts",
    whyNotInstalled("rsyslogd", "logrotate"),
  ),
  fn: () =>
    inFolder((folder) =>
      withCluster({}, async ({ cluster: { addresses }, nodes: [node], restart }) => {
        for (const { detail, kind, text } of blocksOf(fs.readFileSync(GUIDE, "utf8"))) {
          const local = text.replaceAll(/\/var\/(log\/app|spool\/rsyslog)/g, folder)
            .replace("127.0.0.1:8080", `${addresses}`);
          if (kind === "file") fs.writeFileSync(`${folder}/${detail}`, local, { mode: 0o644 });
        }
        // These two lines are as in Debian's /etc/rsyslog.conf.
        const main = `$WorkDirectory ${folder}\n$IncludeConfig ${folder}/walrus.conf\n`;
        fs.writeFileSync(`${folder}/rsyslog.conf`, main);
        await using client = await WalrusClient.connect(addresses, LONG_TIMEOUT);
        await client.createTopic("logs");

        const written: string[] = [];
        const write = (file: number, name: string, count = 100) => {
          const lines = Array.from({ length: count }, (_, index) => ` ${name}\t${index} é`);
          fs.writeFileSync(file, lines.map((line) => `${line}\n`).join(""));
          for (const line of lines) written.push(line);
        };
        const open = () => fs.openSync(`${folder}/app.log`, "a");
        const rotate = async () => {
          await pause(1100); // The name of a rotated file has the second.
          execFileSync("logrotate", ["-f", "-s", `${folder}/status`, `${folder}/logrotate.conf`]);
          return open();
        };
        const shipped = (what: string) =>
          until(`all lines are stored ${what}`, async () => {
            const messages = await Array.fromAsync(client.tail("logs", { follow: false }));
            const stored = new Set(messages.map((each) => each.text()!.replace(/\n$/, "")));
            const missing = written.filter((line) => !stored.has(line));
            assert.equal(
              missing.length,
              0,
              `${missing.length}: ${missing[0]} to ${missing.at(-1)}`,
            );
            return true;
          });
        const start = () =>
          spawn("rsyslogd", ["-n", "-f", `${folder}/rsyslog.conf`, "-i", `${folder}/pid`], {
            stdio: "ignore",
          });
        let shipper = start();
        const stop = async () => {
          shipper.kill("SIGTERM");
          const signal = AbortSignal.timeout(90_000); // systemd would then kill it
          assert.deepEqual(await once(shipper, "close", { signal }), [0, null]);
        };
        try {
          const first = open();
          write(first, "first");
          write(first, "long".repeat(10_000), 1);
          await shipped("at first");
          let file = await rotate();
          write(file, "second");
          await shipped("after a rotation");
          write(first, "late");
          await shipped("after late writes");

          await node!.kill();
          write(file, "outage", 10_000); // more than the queue holds in memory
          write(await rotate(), "outage and a rotation");
          file = await rotate();
          write(file, "outage and two rotations");
          await pause(3000);
          await stop();
          write(file, "stopped");
          write(await rotate(), "stopped and a rotation");
          shipper = start();
          await pause(3000);
          await restart();
          await shipped("after the outage");

          await stop();
          write(await rotate(), "restart");
          shipper = start();
          await shipped("after a restart");
        } finally {
          shipper.kill("SIGKILL");
        }
      }, { nodes: 1 })
    ),
});
