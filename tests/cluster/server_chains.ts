/**
 * Valid and forged certificate chains for the host `localhost`.
 *
 * @module
 */

import { X509Certificate } from "node:crypto";
import { openssl } from "./certificates.ts";

/** What a server presents, in PEM format. */
export interface Chain {
  cert: string;
  key: string;
}

/** A chain that must be refused. */
export interface BadChain extends Chain {
  /** Matches the advice in the error. */
  advice: RegExp;
  /** Whether a client that doesn't verify host names may accept it. */
  hasOnlyWrongName?: true;
}

/** The result of {@link makeChains}. */
export interface Chains {
  /** The file with the CAs and the pinned certificates that the clients trust. */
  trustedPath: string;
  good: Record<string, Chain>;
  bad: Record<string, BadChain>;
  /** An untrusted self-signed certificate, which makes a client try its path for pinned ones. */
  decoy: Chain;
  /** A valid chain of the CA in `foreignPath`. */
  foreign: Chain;
  foreignPath: string;
}

interface Issued extends Chain {
  path: string;
}

const CA = "basicConstraints=critical,CA:TRUE";
const LEAF = "basicConstraints=CA:FALSE";
const NAME = "subjectAltName=DNS:localhost";
const SERVER = [LEAF, NAME];
const P256 = "ec -pkeyopt ec_paramgen_curve:P-256";

/** Issues certificates into a folder. */
class Issuer {
  readonly #folder: string;
  #count = 0;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Without `by`, the certificate is self-signed. Without extensions, it has X.509 version 1. */
  async issue(
    by: Issued | null,
    extensions: string[],
    { flags = "-days 2", name = `name ${this.#count}`, newKey = P256 } = {},
  ): Promise<Issued> {
    const path = `${this.#folder}/${this.#count++}`;
    const request = `req -nodes -newkey ${newKey} -keyout ${path}.key -out ${path}.csr`;
    await openssl(...request.split(" "), "-subj", `/CN=${name}`);
    await Deno.writeTextFile(`${path}.ext`, extensions.join("\n"));
    const signer = by ? `-CA ${by.path}.crt -CAkey ${by.path}.key` : `-key ${path}.key`;
    const file = extensions.length > 0 ? ` -extfile ${path}.ext` : "";
    await openssl(
      ...`x509 -req -in ${path}.csr -out ${path}.crt ${signer} ${flags}${file}`.split(" "),
    );
    const read = (suffix: string) => Deno.readTextFileSync(`${path}.${suffix}`);
    return { path, cert: read("crt"), key: read("key") };
  }

  /** Issues a server's certificate, and appends its intermediates. The first one signs it. */
  async chainOf(...intermediates: Issued[]): Promise<Chain> {
    const { cert, key } = await this.issue(intermediates[0]!, SERVER);
    return { cert: cert + intermediates.map((each) => each.cert).join(""), key };
  }
}

/** The TLS library can't parse the result, but more lenient parsers can. */
function withExtraByte(issued: Issued): Issued {
  return { ...issued, cert: pemOf([...new X509Certificate(issued.cert).raw, 0]) };
}

function pemOf(der: number[]): string {
  const encoded = Uint8Array.from(der).toBase64();
  return `-----BEGIN CERTIFICATE-----\n${encoded}\n-----END CERTIFICATE-----\n`;
}

/** Creates the chains in `folder`. */
export async function makeChains(folder: string): Promise<Chains> {
  const issuer = new Issuer(folder);
  const root = await issuer.issue(null, [CA], { name: "root", newKey: "rsa:2048" });
  const twin = await issuer.issue(null, [CA], { name: "root", newKey: "rsa:2048" });
  const decoy = await issuer.issue(null, [CA, NAME]);
  const pins = {
    valid: await issuer.issue(null, [CA, NAME]),
    leaf: await issuer.issue(null, SERVER),
    old: await issuer.issue(null, [], { name: "localhost" }),
    expired: await issuer.issue(null, [CA, NAME], { flags: "-days -1" }),
  };
  const trustedPath = `${folder}/trusted.pem`;
  await Deno.writeTextFile(
    trustedPath,
    [root, ...Object.values(pins)].map(({ cert }) => cert).join(""),
  );
  const first = await issuer.issue(root, [CA], {
    newKey: "ec -pkeyopt ec_paramgen_curve:P-521",
    flags: "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:32",
  });
  const second = await issuer.issue(first, [CA], { newKey: "ed25519", flags: "-sha512" });
  const good = {
    "signed by the CA": await issuer.issue(root, SERVER),
    "unordered, with unusual algorithms": await issuer.chainOf(second, root, first),
    "pinned, with CA:TRUE": pins.valid,
    "pinned, with CA:FALSE": pins.leaf,
  };
  const foreign = await issuer.issue(twin, SERVER);
  const old = await issuer.issue(twin, [], { name: "localhost" });
  const bad: Record<string, BadChain> = {
    ...await badLeaves(issuer, root),
    ...await badIntermediates(issuer, { root, twin }),
    "another CA of the same name": { ...foreign, advice: /trusted CA/ },
    "version 1, from that CA": { ...old, advice: /version 3/ },
    "version 1, followed by junk": {
      ...old,
      cert: old.cert + pemOf([0x30, 3, 2, 1, 1]),
      advice: /version 3/,
    },
    "self-signed": { ...decoy, advice: /trusted CA/ },
    "pinned, but expired": { ...pins.expired, advice: /Renew/ },
    // Before Deno 2.9.8, `node:tls` accepts this certificate from a server that lacks its key.
    "pinned, but version 1": { ...pins.old, advice: /version 3/ },
    "a CA that a pinned one has signed": {
      ...await issuer.issue(pins.valid, [CA, NAME]),
      advice: /CA:FALSE/,
    },
  };
  return { trustedPath, good, bad, decoy, foreign, foreignPath: `${twin.path}.crt` };
}

async function badLeaves(issuer: Issuer, root: Issued): Promise<Record<string, BadChain>> {
  const wrongName = async (extensions: string[]): Promise<BadChain> => ({
    ...await issuer.issue(root, [LEAF, ...extensions], { name: "localhost" }),
    advice: /subjectAltName/,
    hasOnlyWrongName: true,
  });
  const uri = "URI.1=spiffe://shop/a, DNS:localhost";
  return {
    "another name": await wrongName(["subjectAltName=DNS:other.example"]),
    "only a CN": await wrongName([]),
    "a URI with a comma": await wrongName(["subjectAltName=@names", "[names]", uri]),
    "a URI with a quote": await wrongName(['subjectAltName=URI:a:\\"']),
    "expired": { ...await issuer.issue(root, SERVER, { flags: "-days -1" }), advice: /Renew/ },
    "only for clients": {
      ...await issuer.issue(root, [...SERVER, "extendedKeyUsage=clientAuth"]),
      advice: /serverAuth/,
    },
  };
}

async function badIntermediates(
  issuer: Issuer,
  { root, twin }: { root: Issued; twin: Issued },
): Promise<Record<string, BadChain>> {
  const last = await issuer.issue(root, [`${CA},pathlen:0`]);
  const constraint = "nameConstraints=critical,permitted;DNS:team.example";
  const paths: Record<string, [Issued, ...Issued[]]> = {
    "a CA for other names": [await issuer.issue(root, [CA, constraint])],
    "a CA only for clients": [await issuer.issue(root, [CA, "extendedKeyUsage=clientAuth"])],
    "a CA beyond the path length": [await issuer.issue(last, [CA]), last],
    "an expired CA": [await issuer.issue(root, [CA], { flags: "-days -1" })],
    "a server as the CA": [await issuer.issue(root, [LEAF])],
    "a forged CA": [await issuer.issue(twin, [CA])],
  };
  const chains: Record<string, BadChain> = {};
  const advice = /Reissue|Renew|trusted CA/;
  for (const [name, [first, ...rest]] of Object.entries(paths)) {
    chains[name] = { ...await issuer.chainOf(first, ...rest), advice };
    chains[`${name}, plus one byte`] = {
      ...await issuer.chainOf(withExtraByte(first), ...rest),
      advice,
    };
  }
  return chains;
}
