/**
 * Parses a node's TLS certificate and key, and warns before the certificate expires and connections
 * start to fail.
 *
 * @module
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import type { Clock, Logger, Timer } from "../../world/mod.ts";
import { FailureError } from "../common/mod.ts";

const DAY_MS = 86_400_000;
/** A warning is logged if the certificate expires within this many milliseconds. */
const EXPIRY_WARNING_MS = 30 * DAY_MS;

/** Dependencies of {@link watchCertificate}. */
export interface CertificateWatchDeps {
  clock: Clock;
  logger: Logger;
  /** Returns the expiry time of the current certificate, in milliseconds since the Unix epoch. */
  endMs: () => number;
}

/** Logs a warning if the certificate has expired or expires soon. */
export function warnIfExpiring({ clock, endMs, logger }: CertificateWatchDeps): void {
  if (endMs() - clock.wallMs() >= EXPIRY_WARNING_MS) return;
  const state = endMs() <= clock.wallMs() ? "has expired" : "expires soon";
  logger.log(
    "warn",
    `TLS certificate ${state}: renew it, or the CA in its chain that has this expiry`,
    {
      expiry: new Date(endMs()).toISOString(),
    },
  );
}

/** Checks the expiry once a day, because a node can outlive its certificate. */
export function watchCertificate(deps: CertificateWatchDeps): Timer {
  const check = () => {
    warnIfExpiring(deps);
    timer = deps.clock.after(DAY_MS, check);
  };
  let timer = deps.clock.after(DAY_MS, check);
  return { cancel: () => timer.cancel() };
}

const CERTIFICATES = /-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----/gs;
const PRIVATE_KEY = /-----BEGIN (?:\w+ )*PRIVATE KEY-----.*?-----END (?:\w+ )*PRIVATE KEY-----/s;
const ENCRYPTED = /BEGIN ENCRYPTED |Proc-Type: *4,ENCRYPTED/;

/** A node's certificate chain and its private key, in PEM format. */
export interface Identity {
  certificate: string;
  key: string;
}

/**
 * Extracts a node's certificate chain and key from two PEM files. As in HAProxy, one file may hold
 * both, in any order.
 *
 * Rejects a key that doesn't match the certificate. With such a key, every new connection would
 * fail.
 *
 * @throws {FailureError}
 */
export function parseIdentity(files: { certificate: string; key: string }): Identity {
  const certificate = (files.certificate.match(CERTIFICATES) ?? []).join("\n");
  if (parseCertificate(certificate) === null) {
    throw new FailureError("The --tls-cert file contains no certificate.");
  }
  const [key] = PRIVATE_KEY.exec(files.key) ?? [];
  if (key === undefined) {
    throw new FailureError("The --tls-key file contains no private key.");
  }
  if (ENCRYPTED.test(key)) {
    throw new FailureError(
      "The private key in --tls-key is encrypted, which is not supported. Decrypt it: " +
        "openssl pkey -in <key> -out <new file>",
    );
  }
  if (keyMatches(certificate, key) === false) {
    throw new FailureError(
      "The private key in --tls-key doesn't match the certificate in --tls-cert. " +
        "Use a matching pair, and put the node's certificate first in its file.",
    );
  }
  return { certificate, key };
}

/**
 * Returns the time at which a node's certificate can no longer be verified, in milliseconds since
 * the Unix epoch. That is the earliest expiry on the path to a root (RFC 5280, section 6.1). With
 * several paths, as during the renewal of a CA, the longest-lived one counts. Unrelated
 * certificates in a bundle don't count.
 *
 * @param chain The result of {@link parseIdentity}.
 * @param authorities The contents of the CA files.
 */
export function chainExpiryMs(chain: string, authorities: readonly string[]): number {
  const [leaf, ...others] = [...new Set([chain, ...authorities].join().match(CERTIFICATES))]
    .flatMap((pem) => parseCertificate(pem) ?? []);
  return pathExpiryMs(leaf!, others);
}

/**
 * Splits the file of `--tls-client-ca` into certificates, and checks that they are CAs. ⛔ The TLS
 * library trusts each certificate in the file to sign others. If a client's own certificate were
 * listed, that client could issue itself a certificate for any user.
 *
 * @throws {FailureError}
 */
export function parseClientAuthorities(text: string): string[] {
  const blocks = text.match(CERTIFICATES) ?? [""];
  const index = blocks.findIndex((pem) => !parseCertificate(pem)?.ca);
  if (index < 0) return [...blocks];
  const ordinal = index + 1;
  throw new FailureError(
    `Certificate ${ordinal} in --tls-client-ca is missing, invalid or no CA: list only certificates with CA:TRUE.`,
  );
}

function pathExpiryMs(certificate: X509Certificate, others: readonly X509Certificate[]): number {
  const ownMs = Date.parse(certificate.validTo);
  if (certificate.issuer === certificate.subject) return ownMs;
  const rest = others.filter(({ subject }) => subject !== certificate.issuer);
  const pathsMs = others.filter((issuer) => isIssuedBy(certificate, issuer))
    .map((issuer) => pathExpiryMs(issuer, rest));
  return pathsMs.length === 0 ? ownMs : Math.min(ownMs, Math.max(...pathsMs));
}

/** A new CA often has the name of the old one, so the signature decides. */
function isIssuedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  if (certificate.issuer !== issuer.subject) return false;
  try {
    return certificate.verify(issuer.publicKey);
  } catch {
    return true; // The runtime can't verify this algorithm.
  }
}

function parseCertificate(pem: string): X509Certificate | null {
  try {
    return new X509Certificate(pem);
  } catch {
    return null;
  }
}

/** Returns whether the key matches the certificate, or `null` if this key type can't be checked. */
function keyMatches(certificate: string, key: string): boolean | null {
  try {
    return new X509Certificate(certificate).checkPrivateKey(createPrivateKey(key));
  } catch {
    return null;
  }
}
