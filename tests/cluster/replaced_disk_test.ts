import assert from "node:assert/strict";
import {
  assertNothingLost,
  exitCodeOf,
  joinCluster,
  loadTopics,
  REMOVED,
  removeNode,
  stateOf,
  until,
  untilAcknowledged,
  withCluster,
} from "./mod.ts";

const ACKNOWLEDGED = 300;
const ENVIRONMENT = { WALRUS_MAX_SEGMENT_ENTRIES: "300", WALRUS_MONITOR_CHECK_MS: "500" };

Deno.test("The bootstrap node doesn't create a second cluster after its disk is wiped", async () => {
  await withCluster({}, async (running) => {
    const first = running.nodes[0]!;
    await first.kill();
    await Deno.remove(first.options.dataDir, { recursive: true });
    first.start();
    const waits = /has node 1 as a member, but the data directory is empty.*remove-node 1/;
    await until("it waits", () => running.logOf(1).some((line) => waits.test(line)));
    await first.kill();
  });
});

Deno.test("A node with a wiped disk is rejected, and catches up after it is removed and rejoins", async () => {
  await withCluster(ENVIRONMENT, async (running) => {
    const [port] = running.clientPorts as [number];
    const third = running.nodes[2]!;
    const { history, load } = await loadTopics(running.clientPorts, ["kept"]);
    await untilAcknowledged(history, 1500);
    await third.kill();
    const { dataDir } = third.options;
    await Deno.rename(dataDir, `${dataDir}-old`);

    third.start();
    assert.equal(await exitCodeOf(third), 1);
    assert.match(
      running.logOf(3).at(-1)!,
      /node id 3 is registered with a different data directory .*walrus cli remove-node 3/,
    );

    await untilAcknowledged(history, ACKNOWLEDGED);
    await removeNode(3, port);
    // Restore the old disk, whose node has been removed.
    await Deno.remove(dataDir, { recursive: true });
    await Deno.rename(`${dataDir}-old`, dataDir);
    const linesBefore = running.logOf(3).length;
    third.start();
    await until(
      "the old disk is refused",
      () => running.logOf(3).slice(linesBefore).some((line) => REMOVED.test(line)),
    );
    await third.kill();

    await Deno.remove(dataDir, { recursive: true });
    await joinCluster(third, port);
    await untilAcknowledged(history, ACKNOWLEDGED);
    await load.stop();
    await until("everything has three replicas again", async () => {
      const { segment_replicas: replicas, segments } = await stateOf(port, "kept");
      return Object.values(replicas).every((nodes) => nodes.length === 3) &&
        Object.values(segments).every((segment) => !segment.under_replicated);
    });
    await assertNothingLost(running.clientPorts, history, ["kept"]);
  });
});
