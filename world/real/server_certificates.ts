/**
 * Tells the TLS library which servers to trust, and explains its refusals. It validates no chain
 * itself.
 *
 * ⛔ On Deno, only `fetch`, `Deno.startTls` and `Deno.connectTls` may validate a server. Its
 * `node:tls` misreads lists of host names: it takes `URI:a, DNS:b` for two names, also if that is
 * one URI. Before Deno 2.9.8, which the client supports, it also accepts forged chains.
 *
 * @module
 */

import { generateKeyPairSync, X509Certificate } from "node:crypto";
import type { PeerCertificate, TLSSocket } from "node:tls";

const PEM_BLOCKS = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
const REFUSAL = "invalid peer certificate";

/** Advice for the errors of rustls. The first match applies. */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [
    /not valid for name|NotValidForName/,
    "Connect by a name in its subjectAltName, or reissue it with this name there. The CN is ignored",
  ],
  [/expired|not ?valid ?yet/i, "Renew it, or correct this host's clock"],
  [/UnknownIssuer|BadSignature/, "It is not signed by a trusted CA: specify the CA that issued it"],
  [
    /CaUsedAsEndEntity/,
    "Reissue it with CA:FALSE, or specify this very certificate as the trusted CA",
  ],
  [/UnsupportedCertVersion/, "Reissue it with X.509 version 3 and a subjectAltName"],
  [/BadEncoding/, "Reissue its chain in strict DER"],
  [/purpose|extended key usage/i, "Reissue its chain with the key usage serverAuth"],
  [/./, "Reissue it by a CA that may sign for this server"],
];

/** Whether the TLS library's error message is about a certificate. */
export function isCertificateRefusal(reason: string): boolean {
  return reason.includes(REFUSAL);
}

/** Returns what to change, if the TLS library's error message is about a certificate. */
export function certificateAdviceOf(reason: string): string | undefined {
  if (isCertificateRefusal(reason)) return ADVICE.find(([pattern]) => pattern.test(reason))![1];
}

/** Appends any {@link certificateAdviceOf}. */
export function withCertificateAdvice(reason: string): string {
  return isCertificateRefusal(reason) ? `${reason}. ${certificateAdviceOf(reason)}` : reason;
}

/**
 * Returns whether the TLS library has refused a server's certificate because it is marked as a CA
 * (`CA:TRUE`), as `openssl req -x509` does by default. The caller may then connect with `node:tls`
 * instead, and accept only that exact certificate if it is configured: see {@link pinErrorOf}.
 */
export function mayBePinned(reason: string): boolean {
  return reason.includes("CaUsedAsEndEntity");
}

/**
 * Returns an error unless the server's certificate is identical to one of `authorities`, which are
 * in PEM format.
 */
export function pinErrorOf(
  { raw }: Partial<PeerCertificate>,
  authorities: readonly string[],
): Error | undefined {
  const pin = certificatesIn(authorities).find((each) => raw && each.raw.equals(raw));
  if (pin && isParsedByLibrary(pin.toString())) return undefined;
  const error = new Error(`${REFUSAL}: CaUsedAsEndEntity`);
  return Object.assign(error, { code: "CERT_REJECTED" });
}

/**
 * Returns whether a `node:tls` error means that the server's certificate is not trusted. A wrong
 * host name doesn't count. `node:tls` is only tried after Deno's own TLS library has refused the
 * certificate. If this returns true, callers report that first error, which is clearer.
 */
export function isUnpinned(error: unknown): boolean {
  return /^(?!ERR_).*CERT|^UNABLE_TO_VERIFY/.test((error as { code?: string })?.code ?? "");
}

/** Returns the certificates in PEM texts, without the malformed ones. */
export function certificatesIn(texts: readonly string[]): X509Certificate[] {
  return texts.flatMap((text) => text.match(PEM_BLOCKS) ?? []).flatMap((pem) => {
    try {
      return [new X509Certificate(pem)];
    } catch {
      return [];
    }
  });
}

/**
 * Makes `getPeerCertificate` return an empty result instead of throwing. Deno's `node:tls` calls it
 * in an event handler, where a malformed certificate from the peer would end the process.
 */
export function tolerateMalformedChains(socket: Pick<TLSSocket, "getPeerCertificate">): void {
  const original: (isDetailed?: boolean) => object = socket.getPeerCertificate;
  function getOrEmpty(this: TLSSocket, isDetailed?: boolean): object {
    try {
      return original.call(this, isDetailed);
    } catch {
      return {};
    }
  }
  if (original.name !== getOrEmpty.name) Object.assign(socket, { getPeerCertificate: getOrEmpty });
}

/**
 * ⛔ For any other certificate, the `node:tls` of a Deno before 2.9.8 doesn't verify that the server
 * has the key.
 */
function isParsedByLibrary(cert: string): boolean {
  const key = generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" });
  try {
    Deno.createHttpClient({ cert, key: `${key}` }).close();
    return false;
  } catch (error) {
    // The library compares the keys only after it has parsed the certificate.
    return String(error).includes("KeyMismatch");
  }
}
