import assert from "node:assert/strict";
import { sleep } from "../../world/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { inFolder, testThatNeeds } from "../helpers/world/mod.ts";
import { makeCertificates } from "./certificates.ts";
import { withCluster } from "./mod.ts";
import { BACKENDS } from "./running_cluster.ts";

const ENCODER = new TextEncoder();
const GET = "GET /live HTTP/1.1\r\nHost: localhost\r\n";

/**
 * Sends a request, and reads to the end of the stream. Then it sends more, as a TLS client does
 * when it closes. A closed socket answers the first late write with a reset, which fails the
 * second.
 */
async function assertOrderlyClose(
  connection: Deno.Conn,
  { request, status }: { request: string; status: number },
): Promise<void> {
  using _ = connection;
  await connection.write(ENCODER.encode(request));
  const into = new Uint8Array(4096);
  let response = "";
  for (let count: number | null = 0; count !== null; count = await connection.read(into)) {
    response += new TextDecoder().decode(into.subarray(0, count));
  }
  assert.match(response, new RegExp(`^HTTP/1.1 ${status} .*Connection: close`, "s"));
  for (let i = 0; i < 3; i++) {
    await connection.write(ENCODER.encode("late"));
    await sleep(new RealClock(), 20);
  }
}

Deno.test("A node doesn't reset a connection after its last HTTP response", () =>
  withCluster({}, async ({ clientPorts }) => {
    const connection = await Deno.connect({ hostname: "127.0.0.1", port: clientPorts[0]! });
    await assertOrderlyClose(connection, {
      request: `${GET}Connection: close\r\n\r\n`,
      status: 200,
    });
  }, { nodes: 1 }));

for (const { environment, name } of BACKENDS) {
  testThatNeeds("openssl")(
    `A node with TLS doesn't reset a connection that has no login (${name})`,
    () =>
      inFolder(async (folder) => {
        const files = await makeCertificates(folder);
        const authority = await Deno.readTextFile(files.authority);
        await Deno.writeTextFile(`${folder}/password`, "secret");
        const guarded = {
          ...environment,
          WALRUS_TLS_CERT: files.certificate,
          WALRUS_TLS_KEY: files.key,
          WALRUS_TLS_CA: files.authority,
          WALRUS_CLUSTER_PASSWORD_FILE: `${folder}/password`,
        };
        await withCluster(guarded, async ({ clientPorts }) => {
          const address = { hostname: "127.0.0.1", port: clientPorts[0]! };
          const connectTls = () => Deno.connectTls({ ...address, caCerts: [authority] });
          const request = `${GET}\r\n`;
          await assertOrderlyClose(await connectTls(), { request, status: 200 });
          await assertOrderlyClose(await connectTls(), { request: `${GET}?\r\n`, status: 400 });
          await assertOrderlyClose(await Deno.connect(address), { request, status: 400 });
        }, { nodes: 1, access: { tls: { authority }, password: "secret" } });
      }),
  );
}
