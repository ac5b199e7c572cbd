import assert from "node:assert/strict";
import { type ReceivedMessage, type Transaction, WalrusClient } from "../../client/mod.ts";
import { findFreePorts } from "../../tools/local/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder, skippable, whyNotInstalled } from "../helpers/world/mod.ts";
import { makeCertificates, makeClientCertificate } from "./certificates.ts";
import { startCommand } from "./command.ts";
import { withCluster } from "./mod.ts";
import { withProxyProcess } from "./proxy.ts";

const PASSWORD = "sesame-0123456789";

/** Serves only the right SNI and `Host`. The path `/small/` has a low body limit. */
async function siteOf(folder: string, { node, port }: { node: string; port: number }) {
  const names = { subject: "/CN=proxy", extension: "subjectAltName=DNS:localhost" };
  const { certificate, key } = await makeClientCertificate(`${folder}/ca`, names);
  return `server { listen ${port} ssl default_server; ssl_reject_handshake on; }
    server { listen ${port} ssl; server_name localhost; keepalive_requests 3;
      ssl_certificate ${certificate}; ssl_certificate_key ${key};
      access_log ${folder}/log; error_log ${folder}/log info;
      if ($http_host != localhost:${port}) { return 404; }
      location / { proxy_pass http://${node}; }
      location /small/ { proxy_pass http://${node}/; client_max_body_size 100k; } }`;
}

/** Copies more than nginx's body limit, inside and outside a loop. */
async function copyBacklog(client: WalrusClient): Promise<void> {
  for (const topic of ["backlog", "copies"]) await client.createTopic(topic);
  const sizes = [600_000, 400_000, ...Array(200).fill(10_000)];
  await client.produceMany("backlog", sizes.map((size) => new Uint8Array(size)));
  const copy = (...current: ReceivedMessage[]) => async (transaction: Transaction) => {
    const messages = [...current, ...await transaction.read("backlog")];
    for (const message of messages) transaction.put("copies", message);
    return messages.length;
  };
  const all = { from: "earliest", follow: false } as const;
  for await (
    const message of client.tail("backlog", { ...all, group: "inside", autoCommit: true })
  ) {
    await client.transaction(copy(message), { message });
  }
  while (await client.transaction(copy(), { group: "outside" }) > 0);
  const copies = await Array.fromAsync(client.tail("copies", all), ({ value }) => value!.length);
  assert.deepEqual(copies, [...sizes, ...sizes]);
}

async function useProxy(address: string, folder: string): Promise<void> {
  const url = `https://${address}`;
  const tls = { authority: await Deno.readTextFile(`${folder}/ca.crt`) };
  const options = { ...LONG_TIMEOUT, tls, password: PASSWORD };
  const wrong = { ...options, password: "wrong" };
  await assert.rejects(WalrusClient.connect(url, wrong), /ConnectError.*invalid username or/);
  await assert.rejects(WalrusClient.connect(url), /ConnectError.*certificate/);
  await assert.rejects(WalrusClient.connect(`${url}/typo`, options), /ConnectError/);

  for (const [topic, target] of Object.entries({ url, address, small: `${url}/small` })) {
    await using client = await WalrusClient.connect(target, options);
    await client.createTopic(topic, { partitions: 2 });
    await client.produceMany(topic, Array(300).fill("x".repeat(10_000)));
    for (const bytes of [1_100_000, 15_000_000]) {
      const error = { code: "tooLarge", message: /client_max_body_size/ };
      await assert.rejects(client.produce(topic, new Uint8Array(bytes)), error);
    }
    const loop = client.tail(topic, { group: topic, autoCommit: true, follow: false });
    assert.equal((await Array.fromAsync(loop)).length, 300);
    await assert.rejects(client.put(topic, "x"), /PUT is a text command.*produce/);
  }
  await using copier = await WalrusClient.connect(url, options);
  await copyBacklog(copier);
  assert(!(await Deno.readTextFile(`${folder}/log`)).includes(PASSWORD));

  const flags = `--addr ${url} --tls-ca ${folder}/ca.crt --password-file ${folder}/password`;
  for (const [words, code] of [["put url x", 0], ["groups", 0], ["get url", 1]] as const) {
    const run = startCommand(`cli ${flags} ${words}`, {});
    assert.equal(await run.code, code, run.text);
  }
}

Deno.test({
  ...skippable("The client and the CLI work through nginx", whyNotInstalled("nginx", "openssl")),
  fn: () =>
    inFolder(async (folder) => {
      await makeCertificates(folder);
      await Deno.writeTextFile(`${folder}/password`, PASSWORD);
      await withCluster(
        { WALRUS_CLUSTER_PASSWORD_FILE: `${folder}/password` },
        async ({ nodes }) => {
          const [port] = findFreePorts(1) as [number];
          const settings = await siteOf(folder, { node: nodes[0]!.clientAddress, port });
          const proxy = { program: "nginx", folder, port, settings } as const;
          await withProxyProcess(proxy, () => useProxy(`localhost:${port}`, folder));
        },
        { nodes: 1, access: { password: PASSWORD } },
      );
    }),
});
