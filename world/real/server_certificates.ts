/**
 * A second check of a server's certificate, after the runtime has accepted it.
 *
 * ⛔ If its TLS library can't parse a certificate of the chain, the `node:tls` of Deno 2.9 compares only the names of
 * the issuers. If that certificate is the server's own, it doesn't verify the handshake's signature either. So anyone
 * could pose as a server, with an X.509 version 1 certificate, or with one byte appended to the real certificate.
 *
 * @module
 */

import { constants, verify, X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate } from "node:tls";

/** Maximum number of certificates that are read from a server's chain. */
const CHAIN_MAX = 10;
const PEM_BLOCKS = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
/** The DER tags of a certificate, and of its signed part, algorithm and signature (RFC 5280, section 4.1). */
const SEQUENCE = 0x30, PARTS = [SEQUENCE, SEQUENCE, 0x03];
/** The first field of the signed part in version 3. */
const VERSION_3 = [0xa0, 3, 2, 1, 2];

/**
 * Returns an error unless a trusted CA has signed the chain. Node.js needs no such check.
 *
 * @param authorities In PEM format. Empty for the default CAs, which the fault doesn't affect.
 */
export function chainErrorOf(
  peer: DetailedPeerCertificate,
  authorities: readonly string[],
): Error | undefined {
  if (!("Deno" in globalThis) || authorities.length === 0) return undefined;
  const isTrusted = holds(() => {
    const roots = parseAll(authorities);
    const { content } = partsOf(peer.raw)[0]!;
    return VERSION_3.every((byte, i) => content[i] === byte) && leadsTo(roots, peer);
  });
  if (isTrusted) return undefined;
  const message =
    "the peer's certificate can't be verified: it needs X.509 version 3, and the signature of " +
    "a trusted CA. A CA's RSA key may have at most 4096 bits";
  return Object.assign(new Error(message), { code: "CERT_REJECTED" });
}

function leadsTo(roots: readonly X509Certificate[], peer: DetailedPeerCertificate): boolean {
  const sent = new Set([peer]);
  for (const { issuerCertificate: next } of sent) if (next && sent.size < CHAIN_MAX) sent.add(next);
  const [leaf, ...others] = [...sent].map(({ raw }) => new X509Certificate(raw));
  if (roots.some((root) => root.fingerprint256 === leaf!.fingerprint256)) return true;
  const issuers = others.filter(({ ca, validTo }) => ca && Date.now() <= Date.parse(validTo));
  const reached = new Set([leaf!]);
  for (const certificate of reached) {
    if (roots.some((root) => hasSigned(root, certificate))) return true;
    for (const issuer of issuers) {
      if (!reached.has(issuer) && hasSigned(issuer, certificate)) reached.add(issuer);
    }
  }
  return false;
}

function hasSigned(issuer: X509Certificate, certificate: X509Certificate): boolean {
  if (issuer.subject !== certificate.issuer) return false;
  if (holds(() => certificate.verify(issuer.publicKey))) return true;
  // Deno's `X509Certificate` lacks RSA-PSS and P-521.
  return [256, 384, 512].some((bits) =>
    holds(() => {
      const [signed, , signature] = partsOf(certificate.raw), key = issuer.publicKey;
      const pss = { key, padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: bits / 8 };
      return verify(
        `sha${bits}`,
        signed!.whole,
        key.asymmetricKeyType === "ec" ? key : pss,
        signature!.content.subarray(1),
      );
    })
  );
}

type Element = Record<"content" | "whole", Uint8Array>;

/** Splits a certificate. Throws unless the bytes that its signature doesn't cover are strict DER. */
function partsOf(der: Uint8Array): Element[] {
  const parts = elementsOf(elementsOf(der, [SEQUENCE])[0]!.content, PARTS);
  if (parts[2]!.content[0] !== 0) throw new RangeError("the signature has unused bits");
  return parts;
}

/** Throws unless `bytes` has exactly these elements, each with the shortest form of its length. */
function elementsOf(bytes: Uint8Array, tags: readonly number[]): Element[] {
  let end = 0;
  const elements = tags.map((tag) => {
    const start = end, [, form = 0, high = 0, low = 0] = bytes.subarray(start);
    const length = form < 0x80 ? form : form === 0x81 ? high : high * 256 + low;
    const head = length < 0x80
      ? [tag, length]
      : length < 256
      ? [tag, 0x81, length]
      : [tag, 0x82, high, low];
    // The TLS library can't parse a longer element.
    if (length >= 0xffff || head.some((byte, i) => bytes[start + i] !== byte)) {
      throw new RangeError("invalid DER header");
    }
    end += head.length + length;
    return { whole: bytes.subarray(start, end), content: bytes.subarray(end - length, end) };
  });
  if (end !== bytes.length) throw new RangeError("invalid DER length");
  return elements;
}

/** Skips malformed certificates, as the runtime does. */
function parseAll(texts: readonly string[]): X509Certificate[] {
  return texts.flatMap((text) => text.match(PEM_BLOCKS) ?? []).flatMap((pem) => {
    try {
      return [new X509Certificate(pem)];
    } catch {
      return [];
    }
  });
}

function holds(check: () => boolean): boolean {
  try {
    return check();
  } catch {
    return false;
  }
}
