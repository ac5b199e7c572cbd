/**
 * Tests the dry run of a topic update on a real cluster, where other nodes lead some of the
 * partitions.
 */

import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import type { TopicChangePreview } from "../../server/protocols/http/api.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { withCluster } from "./mod.ts";

Deno.test("A dry run counts the messages that a reset to the cluster default would delete", () =>
  withCluster({ WALRUS_LOG_RETENTION_MS: "7" }, async ({ clientPorts: [port] }) => {
    await using client = await WalrusClient.connect(`127.0.0.1:${port}`, LONG_TIMEOUT);
    await client.createTopic("t", { partitions: 3, settings: { "retention.ms": -1 } });
    for (const partition of [0, 1, 2]) await client.produce(`t/${partition}`, ["a", "b"]);
    const preview = await client.http<TopicChangePreview>("PATCH /v1/topics/t?dryRun=true", {
      settings: { "retention.ms": null },
    });
    assert.equal(preview.deletedMessages, 6);
  }));
