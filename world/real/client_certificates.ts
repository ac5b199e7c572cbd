/**
 * Reads the TLS library's verdict on a client's certificate. ⛔ Deno 2.9 completes the handshake for
 * any certificate:
 *
 * - Only the handle's `verifyError()` tells whether the chain is valid. It is no public API.
 * - A resumed session has the certificate of its first handshake, but no error, even if that
 *   certificate is forged. Resumption can't be disabled.
 * - A certificate that equals a trusted CA's is not validated. If it has X.509 version 1, not even
 *   its key is needed.
 *
 * @module
 */

import { X509Certificate } from "node:crypto";
import type { TLSSocket } from "node:tls";
import type { PeerCertificate } from "../network.ts";

/** Maximum number of certificates whose sessions can be resumed. */
const VERIFIED_MAX = 50_000;
/** The first bytes of two extensions in DER. They only explain a refusal, and never decide one. */
const CRITICAL_POLICIES = "0603551d200101ff";
const NAME_CONSTRAINTS = "0603551d1e";

/**
 * Owns the trusted CAs for clients, and the certificates that were verified with them.
 * `RealNetwork` replaces it.
 */
export class ClientAuthorities {
  readonly #authorities: readonly X509Certificate[];
  readonly #fingerprints: ReadonlySet<string>;
  /** Shared with the previous instance, unless a CA was removed. */
  readonly #verified: { readonly expiriesMs: Map<string, number>; isWithdrawn: boolean };

  /**
   * Whether a socket had a certificate before the node could ask for one. It is a second sign of
   * resumption.
   */
  readonly #hadCertificate = new WeakMap<TLSSocket, boolean>();

  /** @param certificates One PEM block each. */
  constructor(certificates: readonly string[], previous: ClientAuthorities | null) {
    this.#authorities = certificates.map((pem) => new X509Certificate(pem));
    this.#fingerprints = new Set(this.#authorities.map((each) => each.fingerprint256));
    const isKept = previous !== null && previous.#fingerprints.isSubsetOf(this.#fingerprints);
    if (previous !== null && !isKept) previous.#verified.isWithdrawn = true;
    this.#verified = isKept ? previous.#verified : { expiriesMs: new Map(), isWithdrawn: false };
  }

  /**
   * Returns whether the node may answer the ClientHello. It may not if the client resumes a TLS
   * session whose certificate is unacceptable. That must fail before the answer. Otherwise the
   * client would get a new session ticket, resume again, and never attempt a full handshake.
   */
  mayAnswer(socket: TLSSocket): boolean {
    try {
      if (!this.#hadCertificate.has(socket)) {
        this.#hadCertificate.set(socket, !!socket.getPeerX509Certificate());
      }
      return !this.#isResumed(socket) || !this.verdictOn(socket)?.problem;
    } catch {
      return false; // the ticket has a malformed certificate
    }
  }

  #isResumed(socket: TLSSocket): boolean {
    return this.#hadCertificate.get(socket) !== false || socket.isSessionReused() !== false;
  }

  /**
   * Returns the certificate of a completed or resumed handshake, or `null` if the client has sent
   * none.
   */
  verdictOn(socket: TLSSocket): PeerCertificate | null {
    try {
      const leaf = socket.getPeerX509Certificate();
      if (!leaf) return null;
      const expiryMs = this.#verify(socket, leaf);
      const verified = this.#verified;
      const isStale = () => verified.isWithdrawn || Date.now() >= expiryMs;
      if (isStale()) {
        return { problem: "its chain has expired, or the trusted CAs have just changed" };
      }
      return { der: new Uint8Array(leaf.raw), expiryMs, isStale };
    } catch (error) {
      return { problem: (error as Error).message };
    }
  }

  /** Returns the expiry of a valid certificate, in Unix milliseconds. Throws for any other. */
  #verify(socket: TLSSocket, leaf: X509Certificate): number {
    const { fingerprint256: fingerprint, issuerCertificate: issuer = leaf } = leaf;
    const { expiriesMs } = this.#verified;
    if (this.#isResumed(socket)) return expiriesMs.get(fingerprint) ?? 0;
    // Unchecked cast: the handle is internal. If it changes, the certificate is refused.
    const error = (socket as unknown as { _handle: { verifyError(): unknown } })._handle
      .verifyError();
    if (this.#fingerprints.has(fingerprint)) {
      throw new Error("it belongs to the CA itself: issue one for the client");
    }
    if (error !== "" && error !== null) throw new Error(problemOf(leaf, this.#authorities));
    // A client may also send an expired issuer that the library did not use.
    const issuerMs = Date.parse(issuer.validTo);
    const expiryMs = Math.min(
      Date.parse(leaf.validTo) || 0,
      issuerMs > Date.now() ? issuerMs : Infinity,
    );
    expiriesMs.set(fingerprint, expiryMs);
    if (expiriesMs.size > VERIFIED_MAX) expiriesMs.delete(expiriesMs.keys().next().value!);
    return expiryMs;
  }
}

/** The library reports the same code for most problems. */
function problemOf(leaf: X509Certificate, authorities: readonly X509Certificate[]): string {
  const { subject = "", subjectAltName = "", validFrom, validTo } = leaf;
  const name = JSON.stringify(subject.slice(0, 200).split("\n").reverse().join());
  if (Date.now() < Date.parse(validFrom) || Date.now() > Date.parse(validTo)) {
    return `the validity of ${name} is from ${validFrom} to ${validTo}: renew it`;
  }
  const sent = leaf.issuerCertificate ? [leaf, leaf.issuerCertificate] : [leaf];
  const chain = [
    ...sent,
    ...authorities.filter((ca) => sent.some(({ issuer }) => issuer === ca.subject)),
  ];
  if (sent.some(({ raw }) => raw.includes(CRITICAL_POLICIES, "hex"))) {
    return `the CA of ${name} has a critical certificatePolicies extension, which is not supported: add that CA to --tls-client-ca`;
  }
  if (
    subjectAltName.includes("URI:") &&
    chain.some(hasUriConstraints)
  ) {
    return `${name} has a URI, and its CA has name constraints. Those for URIs are not supported: use a CA without them`;
  }
  return `no valid chain leads from ${name} to --tls-client-ca. It must also have X.509 version 3, allow clientAuth, and be no CA`;
}

/** Such a constraint is a sequence (0x30) that has only a URI (0x86). */
function hasUriConstraints({ raw }: X509Certificate): boolean {
  const start = raw.indexOf(NAME_CONSTRAINTS, 0, "hex");
  return start >= 0 &&
    raw.some((tag, at) =>
      at > start && tag === 0x30 && raw[at + 2] === 0x86 && raw[at + 1] === raw[at + 3]! + 2
    );
}

/**
 * Returns a problem description if a handshake has failed because of the client's certificate, and
 * otherwise `null`. The TLS library doesn't reveal the exact cause, so the text lists the known
 * ones.
 */
export function refusalIn({ message }: Error): PeerCertificate | null {
  if (!message.startsWith("unable to verify")) return null;
  return {
    problem:
      "it has a critical extension that is not supported, such as certificatePolicies, or an unsupported key, such as RSA below 2048 bits: issue another",
  };
}

/** Returns a copy of the first certificate with an invalid signature, in PEM format. */
export function forgeryOf(pem: string): string {
  const der = Uint8Array.from(new X509Certificate(pem).raw);
  der[der.length - 1]! ^= 1;
  return new X509Certificate(der).toString();
}
