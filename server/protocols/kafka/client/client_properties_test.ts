import assert from "node:assert/strict";
import { RejectedError } from "../../../common/mod.ts";
import { readSecurity } from "./client_properties.ts";

const pem = (label: string) => `-----BEGIN ${label}-----\nAAAA\n-----END ${label}-----\n`;
const CERTIFICATE = pem("CERTIFICATE");
const KEY = pem("ENCRYPTED PRIVATE KEY");
const TLS = {
  authorities: [CERTIFICATE],
  identity: { certificate: CERTIFICATE, key: KEY, passphrase: "k" },
};

function read(text: string) {
  const files = new Map([["/p", text], ["/pem", `Bag\n${KEY}${CERTIFICATE}`], ["/jks", "sesame"]]);
  return readSecurity(
    "/p",
    (path) => Promise.try(() => files.get(path) ?? assert.fail("no such file")),
  );
}

Deno.test("readSecurity() reads Java's properties", async () => {
  const text = String.raw`# a comment \
    security.protocol : SASL_SSL
    sasl.mechanism SCRAM-SHA-512
    sasl.jaas.config=ScramLoginModule required \
      username='\u00e9' \
      password="a\\"; username=b";
    ssl.truststore.certificates=-----BEGIN CERTIFICATE----- \
      AA \
      AA-----END CERTIFICATE-----
    ssl.keystore.location=/pem
    ssl.key.password=k
    ssl.endpoint.identification.algorithm=`;
  assert.deepEqual(await read(text.replaceAll("\n", "\r\n")), {
    sasl: { mechanism: "SCRAM-SHA-512", user: "é", password: 'a"; username=b' },
    tls: { ...TLS, verifiesHost: false },
  });
});

Deno.test("readSecurity() reads librdkafka's properties", async () => {
  const text = String.raw`security.protocol=sasl_ssl
    sasl.mechanisms=PLAIN
    sasl.password=a\n=\
    sasl.username=u
    ssl.ca.location=/pem
    ssl.certificate.location=/pem
    ssl.key.location=/pem
    ssl.key.password=k`;
  assert.deepEqual(await read(text), {
    sasl: { mechanism: "PLAIN", user: "u", password: "a\\n=\\" },
    tls: { ...TLS, verifiesHost: true },
  });
});

Deno.test("readSecurity() explains mistakes without quoting a file", async () => {
  const cases = {
    "root:sesame:0": /must set security.protocol/,
    "security.protocol=sesame": /must set security.protocol/,
    "security.protocol=SASL_SSL\nsasl.mechanism=sesame": /sasl.mechanism must/,
    "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config=x password=sesame":
      /username/,
    "security.protocol=SSL\nssl.truststore.location=/jks": /keytool/,
    "security.protocol=SSL\nssl.ca.location=/sesame": /ssl.ca.location: no such file/,
    "security.protocol=SSL\nssl.key.location=/pem": /both/,
  };
  for (const [text, expected] of Object.entries(cases)) {
    const error = await read(text).catch((error) => error);
    assert.ok(error instanceof RejectedError, text);
    assert.match(error.message, expected);
    assert.doesNotMatch(error.message, /sesame/i);
  }
});

Deno.test("readSecurity() skips the comments of a JAAS line, as Kafka does", async () => {
  const lines = [
    `username="u" password="n//ew"; // password="old"`,
    `username="u" password="n//ew" /* password="old" */;`,
    `/* username="old" */ username="u"\\\npassword="n//ew";`,
  ];
  for (const line of lines) {
    const head = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n";
    const { sasl } = await read(`${head}sasl.jaas.config=a.PlainLoginModule required ${line}`);
    assert.deepEqual(sasl, { mechanism: "PLAIN", user: "u", password: "n//ew" }, line);
  }
});
