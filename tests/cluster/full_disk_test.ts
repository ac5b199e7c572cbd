import assert from "node:assert/strict";
import { findFreePorts } from "../../tools/local/mod.ts";
import { LocalNode } from "../../tools/local/local_node.ts";
import {
  assertNothingLost,
  loadTopics,
  mustRun,
  READY_TIMEOUT_MS,
  registerTopics,
  requestHttp,
  requestOnce,
  SHORT_FAILURE_TIMEOUT,
  stateOf,
  STOP_TIMEOUT_MS,
  until,
  untilAcknowledged,
  withCluster,
} from "./mod.ts";
import { valueOf } from "./reports.ts";
import { mountSmallDisk, whyNoMount } from "./small_disk.ts";

const ACKNOWLEDGED = 300;
const ENVIRONMENT = {
  ...SHORT_FAILURE_TIMEOUT,
  WALRUS_MAX_SEGMENT_ENTRIES: "300",
  WALRUS_MONITOR_CHECK_MS: "500",
};

const MIB = 1024 * 1024;

const reason = await whyNoMount();

/** Moves the data of a stopped node to a small disk, which is mounted at the same path. */
async function moveToSmallDisk(dataDir: string): Promise<void> {
  await Deno.rename(dataDir, `${dataDir}-before`);
  await Deno.mkdir(dataDir);
  await mountSmallDisk(dataDir);
  await mustRun("cp", "-a", `${dataDir}-before/.`, dataDir);
}

/** Fills the disk with a file, and returns its path. */
async function fillDisk(dataDir: string): Promise<string> {
  const path = `${dataDir}/.ballast`;
  for (const bytes of [MIB, 4096]) {
    const file = await Deno.open(path, { append: true, create: true });
    try {
      for (;;) await file.write(new Uint8Array(bytes));
    } catch (error) {
      if (!/No space left/.test(`${error}`)) throw error;
    } finally {
      file.close();
    }
  }
  return path;
}

Deno.test({
  name:
    "When one node's disk is full, the others work without it, and it leads again after there is room" +
    (reason === null ? "" : ` (skipped: ${reason})`),
  ignore: reason !== null,
  fn: () =>
    withCluster(ENVIRONMENT, async (running) => {
      const third = running.nodes[2]!;
      const { dataDir } = third.options;
      const ports = running.clientPorts;
      await third.stop({ timeoutMs: STOP_TIMEOUT_MS });
      await moveToSmallDisk(dataDir);
      try {
        await running.restart();
        const { history, load } = await loadTopics(ports, ["full"], { valueBytes: 8000 });
        await untilAcknowledged(history, ACKNOWLEDGED);
        const ballast = await fillDisk(dataDir);
        await until(
          "the node notices",
          () => running.logOf(3).some((line) => /full|space/i.test(line)),
        );
        await untilAcknowledged(history, 2 * ACKNOWLEDGED);
        await Deno.remove(ballast);
        const { current_segment: then } = await stateOf(ports[0]!, "full");
        await until("the node leads a new segment", async () => {
          const { segment_leaders: leaders } = await stateOf(ports[0]!, "full");
          return Object.entries(leaders).some(([number, id]) => id === 3 && Number(number) > then);
        });
        await untilAcknowledged(history, ACKNOWLEDGED);
        await load.stop();
        await assertNothingLost(ports, history, ["full"]);
      } finally {
        await third.kill();
        await mustRun("umount", dataDir);
      }
    }),
});

Deno.test({
  name:
    "A node that starts on a full disk serves reads, refuses writes, and a deletion makes room" +
    (reason === null ? "" : ` (skipped: ${reason})`),
  ignore: reason !== null,
  fn: async () => {
    const dataDir = await Deno.makeTempDir({ prefix: "walrus-test-" });
    await mountSmallDisk(dataDir);
    const [raftPort, port] = findFreePorts(2) as [number, number];
    const environment = { WALRUS_MAX_SEGMENT_ENTRIES: "100" };
    const node = new LocalNode({
      nodeId: 1,
      dataDir,
      raftPort,
      clientPort: port,
      environment,
    });
    const fill = async () => {
      const value = "x".repeat(20_000);
      for (let i = 0; i < 10_000; i++) {
        const answer = await requestOnce(port, `PUT full ${i}-${value}`);
        if (answer !== "OK") return answer;
      }
      return "OK";
    };
    const start = async () => {
      node.start();
      await node.ready({ timeoutMs: READY_TIMEOUT_MS });
    };
    try {
      await start();
      await registerTopics(port, ["full"]);
      for (let i = 0; i < 300; i++) {
        assert.equal(await requestOnce(port, `PUT full ${i}-first`), "OK");
      }
      const ballast = await fillDisk(dataDir);
      assert.match(await fill(), /^ERR disk full: /);
      assert.equal(await valueOf(port, "walrus_disk_full"), 1);
      for (const end of ["kill", "stop"] as const) {
        if (end === "kill") await node.kill();
        else await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
        await start();
        assert.match(await requestOnce(port, "GET full"), /^OK [01]-first$/);
        assert.match(await fill(), /^ERR disk full: /);
      }
      const { last_sealed_entry_offset: end, sealed_segments: before } = await stateOf(
        port,
        "full",
      );
      assert.ok(Object.keys(before).length >= 5);
      await requestHttp(port, `DELETE /v1/topics/full/messages?before=${end}`);
      await until("there is room", async () => await requestOnce(port, "PUT full again") === "OK");
      assert.match(await fill(), /^ERR disk full: /);
      await Deno.remove(ballast);
      await until(
        "there is room",
        async () => await requestOnce(port, "PUT full and again") === "OK",
      );
    } finally {
      await node.kill();
      await mustRun("umount", dataDir);
      await Deno.remove(dataDir);
    }
  },
});
