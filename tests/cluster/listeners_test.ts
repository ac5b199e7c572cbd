import assert from "node:assert/strict";
import { readPem } from "../../cli/common/mod.ts";
import { findFreePorts, LocalNode } from "../../tools/local/mod.ts";
import { ERROR_CODES } from "../../server/protocols/kafka/codec/mod.ts";
import { inFolder, testThatNeeds } from "../helpers/world/mod.ts";
import { makeCertificates } from "./certificates.ts";
import { connectKafka, nodesOf, READY_TIMEOUT_MS, STOP_TIMEOUT_MS, until } from "./mod.ts";

/**
 * Returns the advertised address and zone of each node, as a Kafka client on `port` receives them.
 */
async function nodesSeenFrom(port: number): Promise<[string, number, string | null][]> {
  const kafka = await connectKafka(port);
  const { brokers } = await kafka.ask("Metadata", 1, { topics: [] });
  kafka.close();
  return brokers.toSorted((a, b) => a.nodeId - b.nodeId).map(({ host, port, rack }) => [
    host,
    port,
    rack,
  ]);
}

Deno.test("Clients receive each node's address for the listener that they connected to", async () => {
  await inFolder(async (folder) => {
    const ports = findFreePorts(6);
    const nodes = [1, 2].map((nodeId) => {
      const [raftPort, clientPort, outsidePort] = ports.slice(3 * nodeId - 3) as [
        number,
        number,
        number,
      ];
      return new LocalNode({
        nodeId,
        dataDir: `${folder}/${nodeId}`,
        raftPort,
        clientPort,
        ...(nodeId > 1 && { joinPort: ports[0]! }),
        environment: {
          WALRUS_CLIENT_ADVERTISE_HOST: `in-${nodeId}`,
          WALRUS_CLIENT_LISTENER: `${outsidePort}=out-${nodeId}.example:900${nodeId}`,
          WALRUS_ZONE: `zone-${nodeId}`,
        },
      });
    });
    try {
      for (const node of nodes) {
        node.start();
        await node.ready({ timeoutMs: READY_TIMEOUT_MS });
      }
      // Metadata includes zones and additional listeners only after all nodes support the newest
      // metadata version.
      const inside = [["in-1", ports[1], "zone-1"], ["in-2", ports[4], "zone-2"]];
      const outside = [["out-1.example", 9001, "zone-1"], ["out-2.example", 9002, "zone-2"]];
      for (const at of [0, 3]) {
        // On a busy host, a node can briefly appear to be down.
        for (
          const [port, wanted] of [[ports[at + 2]!, outside], [ports[at + 1]!, inside]] as const
        ) {
          await until("all addresses are known", async () => {
            return JSON.stringify(await nodesSeenFrom(port)) === JSON.stringify(wanted);
          });
        }
        const [, second] = await nodesOf(ports[at + 2]!);
        assert.equal(second!.address, "out-2.example:9002");
      }
    } finally {
      for (const node of nodes.toReversed()) await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
    }
  });
});

testThatNeeds("openssl")(
  "Kafka clients are served over TLS, and rejected without it",
  async () => {
    await inFolder(async (folder) => {
      const { authority, certificate, key } = await makeCertificates(folder);
      const tls = { authorities: [readPem("--tls-ca", authority)] };
      const [raftPort, clientPort] = findFreePorts(2) as [number, number];
      const node = new LocalNode({
        nodeId: 1,
        dataDir: `${folder}/data`,
        raftPort,
        clientPort,
        access: { tls: { authority: tls.authorities[0]! } },
        environment: {
          WALRUS_TLS_CERT: certificate,
          WALRUS_TLS_KEY: key,
          WALRUS_TLS_CA: authority,
        },
      });
      node.start();
      try {
        await node.ready({ timeoutMs: READY_TIMEOUT_MS });
        const secured = await connectKafka(clientPort, tls);
        assert.equal((await secured.ask("ApiVersions", 0, {})).errorCode, 0);
        secured.close();
        const plain = await connectKafka(clientPort);
        await assert.rejects(plain.ask("ApiVersions", 0, {}));
        plain.close();
      } finally {
        await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
      }
    });
  },
);

Deno.test("Kafka clients that skip required authentication receive a specific error code", async () => {
  await inFolder(async (folder) => {
    const [raftPort, clientPort] = findFreePorts(2) as [number, number];
    const password = `${folder}/password`;
    await Deno.writeTextFile(password, "sesame");
    const node = new LocalNode({
      nodeId: 1,
      dataDir: `${folder}/data`,
      raftPort,
      clientPort,
      access: { password: "sesame" },
      environment: { WALRUS_CLUSTER_PASSWORD_FILE: password },
    });
    node.start();
    try {
      await node.ready({ timeoutMs: READY_TIMEOUT_MS });
      const kafka = await connectKafka(clientPort);
      const { brokers, topics } = await kafka.ask("Metadata", 9, { topics: [{ name: "t" }] });
      assert.deepEqual(brokers.map(({ nodeId, port }) => [nodeId, port]), [[1, clientPort]]);
      assert.equal(topics[0]?.errorCode, ERROR_CODES.TOPIC_AUTHORIZATION_FAILED);
      await assert.rejects(kafka.ask("Metadata", 9, { topics: null }));
      kafka.close();
    } finally {
      await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
    }
  });
});
