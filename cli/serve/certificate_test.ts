import assert, { deepStrictEqual, throws } from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { fake } from "../../tests/helpers/fake.ts";
import { makeCertificates, openssl } from "../../tests/cluster/certificates.ts";
import { inFolder, testThatNeeds } from "../../tests/helpers/world/mod.ts";
import { secureContextOf } from "../../world/real/secured_connection.ts";
import type { Logger } from "../../world/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { chainExpiryMs, parseIdentity, watchCertificate } from "./certificate.ts";

const DAY_MS = 86_400_000;

/** A certificate whose private key was discarded. */
const CERTIFICATE = `-----BEGIN CERTIFICATE-----
MIIBdTCCARugAwIBAgIUV+Q0azHSXQpjjFdRhlBKYv6gKgwwCgYIKoZIzj0EAwIw
DzENMAsGA1UEAwwEdGVzdDAgFw0yNjEyMjExNjEwNTRaGA8yMTI2MTEyNzE2MTA1
NFowDzENMAsGA1UEAwwEdGVzdDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABOHZ
/td5CKkUaStTG5HQYhCBMfrJ8ulJneW2bca2APPH/KvxbjznNHzeLTEcEQhBkQoY
HCNjNccxBlcr0nk1hU6jUzBRMB0GA1UdDgQWBBTdK0Ndvp3y/q/LacV2MSdXRWft
ATAfBgNVHSMEGDAWgBTdK0Ndvp3y/q/LacV2MSdXRWftATAPBgNVHRMBAf8EBTAD
AQH/MAoGCCqGSM49BAMCA0gAMEUCIEEH/pILCXl/1Qlt3QqjNscmM8Kr/Vgb7ojI
dUBdkCWEAiEAlCguRoJkV4btQxincx5zbZVDmPadHCCkmi8QZwrVT34=
-----END CERTIFICATE-----
`;

Deno.test("watchCertificate() warns daily in the last 30 days, until the certificate is replaced", async () => {
  const clock = new SimClock();
  const startMs = clock.wallMs();
  const days: number[] = [];
  const log = () => {
    days.push((clock.wallMs() - startMs) / DAY_MS);
  };
  let endMs = startMs + 90 * DAY_MS;
  const watch = watchCertificate({
    clock,
    endMs: () => endMs,
    logger: fake<Logger>({ log }),
  });
  await clock.runFor(63.5 * DAY_MS);
  assert.deepEqual(days, [61, 62, 63]);
  endMs += 90 * DAY_MS;
  await clock.runFor(80 * DAY_MS);
  assert.equal(days.length, 3);
  endMs = startMs;
  watch.cancel();
  await clock.runFor(10 * DAY_MS);
  assert.equal(days.length, 3);
});

Deno.test("parseIdentity() rejects a mismatched, missing or encrypted key", () => {
  const none = "-----BEGIN CERTIFICATE-----\nbm90IG9uZQ==\n-----END CERTIFICATE-----\n";
  for (const certificate of [none, "-----BEGIN"]) {
    throws(
      () => parseIdentity({ certificate, key: "" }),
      /--tls-cert file contains no certificate/,
    );
  }
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const exported = (more = {}) =>
    privateKey.export({ type: "pkcs8", format: "pem", ...more }).toString();
  const find = (key: string) => () => parseIdentity({ certificate: CERTIFICATE, key });
  throws(find(exported()), /doesn't match the certificate/);
  throws(find(CERTIFICATE), /contains no private key/);
  const encrypted = exported({ cipher: "aes-256-cbc", passphrase: "x" });
  throws(find(encrypted), /key in --tls-key is encrypted.*openssl pkey/);
  const old =
    "-----BEGIN EC PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n\nx\n-----END EC PRIVATE KEY-----";
  throws(find(old), /key in --tls-key is encrypted/);
});

testThatNeeds("openssl")(
  "parseIdentity() finds the certificate and key in one file, and ignores other content",
  async () => {
    await inFolder(async (folder) => {
      const { certificate, key } = await makeCertificates(folder);
      const [pem, secret] = [certificate, key].map((path) => Deno.readTextFileSync(path));
      const parameters =
        "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n";
      const texts = [
        `${pem}${secret}`,
        `${secret}${pem}`,
        `\ufeff${parameters}${secret}Bag Attributes\n  friendlyName: node\n${pem}`,
        `${secret}${pem}`.replaceAll("\n", "\r\n"),
      ];
      for (const text of texts) {
        const identity = parseIdentity({ certificate: text, key: text });
        // A node uses them in the same way.
        secureContextOf(identity);
        deepStrictEqual(chainExpiryMs(identity.certificate, []) > Date.now(), true);
      }
    });
  },
);

for (
  const keyType of [
    "rsa:2048",
    "ed25519",
    ...[256, 384].map((bits) => `ec -pkeyopt ec_paramgen_curve:P-${bits}`),
  ]
) {
  testThatNeeds("openssl")(
    `chainExpiryMs() returns the first expiry on the path to the root (${keyType})`,
    () =>
      inFolder(async (folder) => {
        const issue = async (file: string, { by = "", days = 0, keyOf = "", name = file }) => {
          const path = `${folder}/${file}`;
          await openssl(
            ...["req", "-x509", "-nodes", "-days", `${days}`, "-subj", `/CN=${name}`, "-out", path],
            ...keyOf
              ? ["-key", `${folder}/${keyOf}.key`]
              : ["-newkey", ...keyType.split(" "), "-keyout", `${path}.key`],
            ...by ? ["-CA", `${folder}/${by}`, "-CAkey", `${folder}/${by}.key`] : [],
          );
          return await Deno.readTextFile(path);
        };
        const root = await issue("root", { days: 5 });
        const intermediate = await issue("intermediate", { days: 50, by: "root" });
        const chain = await issue("node", { days: 800, by: "intermediate" }) + intermediate;
        const daysWith = (bundle: string) =>
          Math.round((chainExpiryMs(chain, [bundle]) - Date.now()) / DAY_MS);
        assert.equal(daysWith(""), 50);
        assert.equal(daysWith(root + await issue("unrelated", { days: 1 })), 5);
        assert.equal(daysWith(root + await issue("new-key", { days: 900, name: "root" })), 5);
        assert.equal(
          daysWith(root + await issue("renewed", { days: 900, name: "root", keyOf: "root" })),
          50,
        );
      }),
  );
}
