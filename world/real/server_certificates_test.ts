import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate } from "node:tls";
import {
  makeCertificates,
  makeClientCertificate,
  makeSelfSigned,
  openssl,
} from "../../tests/cluster/certificates.ts";
import { inFolder, testThatNeeds } from "../../tests/helpers/world/mod.ts";
import { sendHttpRequest } from "./http_client.ts";
import { chainErrorOf } from "./server_certificates.ts";
import { connectSocket } from "./socket_connection.ts";

const test = testThatNeeds("openssl");
const read = Deno.readTextFileSync;
const HOST = "127.0.0.1", TIMEOUT_MS = 60_000;
const SERVER = { subject: "/CN=server", extension: `subjectAltName=IP:${HOST}` };

const derOf = (path: string) => new Uint8Array(new X509Certificate(read(path)).raw);

/** Creates the CA `PATH.crt`. */
async function makeAuthority(path: string, flags: string, issuer?: string): Promise<string> {
  const by = issuer ? ["-CA", `${issuer}.crt`, "-CAkey", `${issuer}.key`] : [];
  const files = [
    "-keyout",
    `${path}.key`,
    "-out",
    `${path}.crt`,
    "-subj",
    `/CN=${path.split("/").at(-1)}`,
  ];
  await openssl("req", "-x509", "-nodes", "-newkey", ...flags.split(" "), ...files, ...by);
  return path;
}

/** Answers HTTP requests. Each connection gets the next identity, and the last one stays. */
function serve(...identities: Deno.TlsCertifiedKeyPem[]) {
  const servers = identities.map((identity) =>
    Deno.serve({ ...identity, hostname: HOST, port: 0, onListen: () => {} }, () => new Response())
  );
  const front = Deno.listen({ hostname: HOST, port: 0 }), pipes: Promise<void>[] = [];
  const accepting = (async () => {
    for await (const client of front) {
      const { port } = (servers[pipes.length] ?? servers.at(-1)!).addr;
      const server = await Deno.connect({ hostname: HOST, port });
      pipes.push(client.readable.pipeThrough(server).pipeTo(client.writable).catch(() => {}));
    }
  })();
  return {
    port: front.addr.port,
    async [Symbol.asyncDispose]() {
      front.close();
      await Promise.all([accepting, ...pipes, ...servers.map((server) => server.shutdown())]);
    },
  };
}

async function connect(port: number, authority: string): Promise<void> {
  const options = { authorities: [authority], timeoutMs: TIMEOUT_MS, unreadBytesMax: 100 };
  (await connectSocket({ host: HOST, port }, options)).close();
}

test("A server is refused if its chain only names the trusted CA", () =>
  inFolder(async (folder) => {
    const authorities = read((await makeCertificates(folder)).authority);
    await makeCertificates(folder); // another key with the same name
    const middle = await makeAuthority(`${folder}/middle`, "ed25519", `${folder}/ca`);
    const leaf = await makeClientCertificate(middle, SERVER);
    const malformed = Uint8Array.of(...derOf(`${middle}.crt`), 0).toBase64();
    const cert = `${
      read(leaf.certificate)
    }-----BEGIN CERTIFICATE-----\n${malformed}\n-----END CERTIFICATE-----\n`;
    // A self-signed certificate makes the HTTP client repeat its request with `node:https`.
    const decoy = await makeSelfSigned(`${folder}/decoy`);
    await using server = serve({ cert: read(decoy.certificate), key: read(decoy.key) }, {
      cert,
      key: read(leaf.key),
    });
    const options = { authorities, bytesMax: 100, timeoutMs: TIMEOUT_MS };
    await assert.rejects(sendHttpRequest(`https://${HOST}:${server.port}`, options), /certificate/);
    await assert.rejects(connect(server.port, authorities), /certificate/);
  }));

test("A server is accepted with an unordered chain of any algorithms", () =>
  inFolder(async (folder) => {
    const root = await makeAuthority(`${folder}/root`, "rsa:2048");
    const pss = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:32";
    const first = await makeAuthority(
      `${folder}/first`,
      `ec -pkeyopt ec_paramgen_curve:P-521 ${pss}`,
      root,
    );
    const second = await makeAuthority(`${folder}/second`, "ed25519 -sha512", first);
    const { certificate, key } = await makeClientCertificate(second, SERVER);
    const cert = [certificate, `${root}.crt`, `${first}.crt`, `${second}.crt`].map((path) =>
      read(path)
    ).join("");
    await using server = serve({ cert, key: read(key) });
    await connect(server.port, read(`${root}.crt`));
  }));

test("chainErrorOf() refuses another encoding of a valid certificate, and a chain through one", () =>
  inFolder(async (folder) => {
    const { authority } = await makeCertificates(folder);
    const { certificate, key } = await makeClientCertificate(`${folder}/ca`, SERVER),
      der = derOf(certificate);
    const errorOf = (peer: object) =>
      chainErrorOf(peer as DetailedPeerCertificate, [read(authority)]);
    assert.equal(errorOf({ raw: der }), undefined);
    assert.ok(errorOf({ raw: Uint8Array.of(...der, 0) }));
    assert.ok(errorOf({ raw: Uint8Array.of(0x30, 0x83, 0, ...der.subarray(2)) }));
    const child = await makeClientCertificate(key.replace(/\.key$/, ""), { subject: "/CN=child" });
    assert.ok(errorOf({ raw: derOf(child.certificate), issuerCertificate: { raw: der } }));
  }));
