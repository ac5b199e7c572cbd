/**
 * A node's TLS certificate: finds it and its key in files, and warns before it ends. Nobody can connect after that.
 *
 * @module
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import type { Clock, Logger, Timer } from "../world/mod.ts";
import { FailureError } from "./common/mod.ts";

const DAY_MS = 86_400_000;
/** The log warns when the certificate ends within this time, milliseconds. */
const SOON_MS = 30 * DAY_MS;

/** The arguments of {@link watchCertificate}. */
export interface CertificateWatchParts {
  clock: Clock;
  logger: Logger;
  /** When the certificate in use ends, milliseconds since 1970. */
  endMs: () => number;
}

/** Logs a warning if the certificate ends soon. */
export function warnOfEnd({ clock, endMs, logger }: CertificateWatchParts): void {
  if (endMs() - clock.wallMs() >= SOON_MS) return;
  logger.log("warn", "the TLS certificate ends soon, or has: renew it and send SIGHUP", {
    end: new Date(endMs()).toISOString(),
  });
}

/**
 * Does so once a day. A node runs for longer than many certificates last, and doesn't notice a new file without SIGHUP.
 */
export function watchCertificate(parts: CertificateWatchParts): Timer {
  const check = () => {
    warnOfEnd(parts);
    timer = parts.clock.after(DAY_MS, check);
  };
  let timer = parts.clock.after(DAY_MS, check);
  return { cancel: () => timer.cancel() };
}

const CERTIFICATES = /-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----/gs;
const PRIVATE_KEY = /-----BEGIN (?:\w+ )*PRIVATE KEY-----.*?-----END (?:\w+ )*PRIVATE KEY-----/s;
const ENCRYPTED = /BEGIN ENCRYPTED |Proc-Type: *4,ENCRYPTED/;

/** A node's certificate with its key, and when it expires, milliseconds since 1970. */
export interface Identity {
  certificate: string;
  key: string;
  endMs: number;
}

/**
 * Finds a node's certificates and key in the texts of two PEM files. Both may be the same, in any order, as HAProxy has it.
 *
 * ⛔ With a key of another certificate every new connection would fail.
 *
 * @throws {FailureError}
 */
export function identityIn(files: { certificate: string; key: string }): Identity {
  const certificate = (files.certificate.match(CERTIFICATES) ?? []).join("\n");
  const endMs = endMsOf(certificate);
  if (endMs === null) {
    throw new FailureError("The file of --tls-cert has no certificate in it.");
  }
  const [key] = PRIVATE_KEY.exec(files.key) ?? [];
  if (key === undefined) {
    throw new FailureError("The file of --tls-key has no private key in it.");
  }
  if (ENCRYPTED.test(key)) {
    throw new FailureError(
      "The key of --tls-key is encrypted, and a node can't ask for its password. Decrypt it: " +
        "openssl pkey -in <key> -out <new file>",
    );
  }
  if (isKeyOf(certificate, key) === false) {
    throw new FailureError(
      "The key of --tls-key doesn't belong to the certificate of --tls-cert: " +
        "give both files of one pair. The node's own certificate comes first in its file.",
    );
  }
  return { certificate, key, endMs };
}

function endMsOf(certificate: string): number | null {
  try {
    return Date.parse(new X509Certificate(certificate).validTo);
  } catch {
    return null;
  }
}

/** `null`: the key is of a kind that can't be checked here. */
function isKeyOf(certificate: string, key: string): boolean | null {
  try {
    return new X509Certificate(certificate).checkPrivateKey(createPrivateKey(key));
  } catch {
    return null;
  }
}
