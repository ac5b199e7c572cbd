/**
 * Reads the security settings from the properties file of a Java or librdkafka client
 * (docs/reference/mirror-source.md).
 *
 * ⛔ Errors name properties, but never their values: after a syntax mistake, any value may contain a
 * password.
 *
 * @module
 */

import { errorMessage, type OutboundTls } from "../../../../world/mod.ts";
import { RejectedError, SCRAM_MECHANISMS, type ScramMechanism } from "../../../common/mod.ts";

/** Reads a small text file. Its errors contain neither the path nor the content. */
export type ReadFile = (path: string) => Promise<string>;

/** The credentials of a SASL login. */
export interface Sasl {
  readonly mechanism: "PLAIN" | ScramMechanism;
  readonly user: string;
  readonly password: string;
}

/** The encryption and authentication of a connection. */
export interface Security {
  readonly tls: OutboundTls | null;
  readonly sasl: Sasl | null;
}

type Properties = ReadonlyMap<string, string>;

const PROTOCOLS: readonly string[] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];
const MECHANISMS = ["PLAIN", ...SCRAM_MECHANISMS] as const;
const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", f: "\f" };
/** Only librdkafka has these properties, and its files have no escapes. */
const VERBATIM = /^sasl\.(username|password)\b/;
/** A comment, a word, or an option with its value. Kafka reads them with `StreamTokenizer`. */
const JAAS_TOKEN =
  /\/\*.*?(?:\*\/|$)|\/[^\n\r]*|([\w.]+)(?:\s*=\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s;"']+)))?/gs;
const PEM_BLOCK = /-----BEGIN ([A-Z ]{1,40})-----((?:[^-]|-(?!-))*)-----END \1-----/g;
const CONVERT_KEYSTORE = "openssl pkcs12 -in keystore.p12 -nodes -out keystore.pem (for JKS, " +
  "first: keytool -importkeystore -srckeystore keystore.jks -destkeystore keystore.p12 -deststoretype PKCS12)";

/**
 * The properties that can supply a PEM item, in order of precedence, and the command that converts
 * a binary store.
 */
interface PemItem {
  readonly label: string;
  readonly names: readonly string[];
  readonly conversion: string;
}

const AUTHORITIES: PemItem = {
  label: "CERTIFICATE",
  names: [
    "ssl.truststore.certificates",
    "ssl.ca.pem",
    "ssl.ca.location",
    "ssl.truststore.location",
  ],
  conversion: "keytool -list -rfc -keystore truststore.jks > truststore.pem",
};
const CERTIFICATE: PemItem = {
  label: "CERTIFICATE",
  names: [
    "ssl.keystore.certificate.chain",
    "ssl.certificate.pem",
    "ssl.certificate.location",
    "ssl.keystore.location",
  ],
  conversion: CONVERT_KEYSTORE,
};
const KEY: PemItem = {
  label: "PRIVATE KEY",
  names: ["ssl.keystore.key", "ssl.key.pem", "ssl.key.location", "ssl.keystore.location"],
  conversion: CONVERT_KEYSTORE,
};

/**
 * Reads a properties file and the files that it names. The path "" means plaintext.
 * @throws {RejectedError}
 */
export async function readSecurity(path: string, read: ReadFile | undefined): Promise<Security> {
  if (path === "") return { tls: null, sasl: null };
  if (read === undefined) throw new RejectedError("this node can't read properties files");
  const properties = parseProperties(await read(path).catch(unreadable(path)));
  const protocol = protocolOf(properties);
  return {
    tls: protocol.endsWith("SSL") ? await readTls(properties, read) : null,
    sasl: protocol.startsWith("SASL") ? saslOf(properties) : null,
  };
}

function unreadable(file: string): (error: unknown) => never {
  return (error) => {
    const reason = errorMessage(error);
    throw new RejectedError(
      `can't read ${file}: ${reason}; each node needs the file at the same absolute path`,
    );
  };
}

/** Parses the format of `java.util.Properties`. */
function parseProperties(text: string): Properties {
  const properties = new Map<string, string>();
  let continued = "";
  for (const line of [...text.split(/\r\n?|\n/).map((each) => each.trimStart()), ""]) {
    if (continued === "" && /^([#!]|$)/.test(line)) continue;
    const isVerbatim = continued === "" && VERBATIM.test(line);
    if (!isVerbatim && line.replaceAll("\\\\", "").endsWith("\\")) {
      continued += line.slice(0, -1);
      continue;
    }
    const [, name, value] = /^([^\s=:]*)\s*[=:]?(.*)$/s.exec(continued + line)!;
    properties.set(name!, (isVerbatim ? value! : unescaped(value!)).trim());
    continued = "";
  }
  return properties;
}

function unescaped(text: string): string {
  return text.replace(
    /\\(?:u([\da-fA-F]{4})|(.))/g,
    (_, hex, char) => hex ? String.fromCharCode(parseInt(hex, 16)) : ESCAPES[char] ?? char,
  );
}

/** A file without a protocol is refused, because the operator probably doesn't expect plaintext. */
function protocolOf(properties: Properties): string {
  const protocol = properties.get("security.protocol")?.toUpperCase() ?? "";
  if (PROTOCOLS.includes(protocol)) return protocol;
  throw new RejectedError(
    `the properties file must set security.protocol to one of: ${PROTOCOLS.join(", ")}`,
  );
}

function saslOf(properties: Properties): Sasl {
  const wanted = properties.get("sasl.mechanism") ?? properties.get("sasl.mechanisms");
  const mechanism = MECHANISMS.find((each) => each === wanted?.toUpperCase());
  if (mechanism === undefined) {
    throw new RejectedError(`sasl.mechanism must be one of: ${MECHANISMS.join(", ")}`);
  }
  const jaas = new Map(
    (properties.get("sasl.jaas.config") ?? "").matchAll(JAAS_TOKEN)
      .map(([, name, double, single, bare]) => [name, double ?? single ?? bare] as const)
      .flatMap(([name, value]) => value === undefined ? [] : [[name, unescaped(value)] as const]),
  );
  const user = jaas.get("username") ?? properties.get("sasl.username");
  const password = jaas.get("password") ?? properties.get("sasl.password");
  if (user && password) return { mechanism, user, password };
  throw new RejectedError(
    "SASL needs a username and a password; set sasl.jaas.config, or sasl.username and sasl.password",
  );
}

async function readTls(properties: Properties, read: ReadFile): Promise<OutboundTls> {
  const pemOf = async ({ conversion, label, names }: PemItem) => {
    const name = names.find((each) => properties.get(each));
    if (name === undefined) return [];
    const value = properties.get(name)!;
    const text = name.endsWith(".location") ? await read(value).catch(unreadable(name)) : value;
    const blocks = pemBlocks(text, label);
    if (blocks.length > 0) return blocks;
    throw new RejectedError(
      `${name} has no ${label.toLowerCase()} in PEM format; convert a PKCS12 or JKS store with: ${conversion}`,
    );
  };
  const authorities = await pemOf(AUTHORITIES);
  const certificate = (await pemOf(CERTIFICATE)).join("");
  const [key = ""] = await pemOf(KEY);
  if ((certificate === "") !== (key === "")) {
    throw new RejectedError("the properties file must set both a client certificate and its key");
  }
  const passphrase = properties.get("ssl.key.password") ?? "";
  const algorithm = properties.get("ssl.endpoint.identification.algorithm")?.toLowerCase();
  return {
    authorities,
    identity: key === "" ? null : { certificate, key, passphrase },
    verifiesHost: algorithm !== "" && algorithm !== "none",
  };
}

/**
 * Returns the blocks with this label. It restores the line breaks, which line continuations remove.
 */
function pemBlocks(text: string, wanted: string): string[] {
  const blocks = text.matchAll(PEM_BLOCK).filter(([, label]) => label!.endsWith(wanted));
  return Array.from(blocks, ([block, label, body]) => {
    if (body!.includes("Proc-Type:")) return `${block}\n`; // OpenSSL's legacy encryption has headers
    const lines = body!.replace(/\s/g, "").replace(/.{1,64}/g, "$&\n");
    return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`;
  });
}
