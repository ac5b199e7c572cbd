/**
 * Maps a verified client certificate to an identity.
 *
 * @module
 */

import { CERTIFICATE_MARKER } from "../../wire/mod.ts";
import { printableJson, type VerifiedCertificate } from "../../world/mod.ts";
import {
  type CertificateField,
  type ExternalIdentity,
  GROUP_PREFIX,
  isPrincipal,
  PRINCIPAL_RULE,
  RESERVED_PRINCIPALS,
  UnauthenticatedError,
} from "../common/mod.ts";
import type { UserTable } from "../metadata/mod.ts";
import { namesIn } from "./certificate_names.ts";

/**
 * Caches the names of each connection's certificate, because HTTP logs in for each request.
 * `AccessControl` calls it.
 */
export class CertificateLogins {
  readonly #names = new WeakMap<VerifiedCertificate, string[]>();

  /** @param issuers The names of this node's token issuers. */
  constructor(readonly field: CertificateField, readonly issuers: readonly string[]) {}

  /** @throws {UnauthenticatedError} if the certificate has no principal of its own. */
  identityOf(certificate: VerifiedCertificate, users: UserTable): ExternalIdentity {
    const { der, expiryMs } = certificate;
    const names = this.#names.getOrInsertComputed(certificate, () => namesIn(der, this.field));
    const problem = names.length === 1
      ? this.#problemWith(names[0]!, users)
      : "expected exactly one: see --tls-client-principal";
    if (problem === null) {
      return { method: "certificate", name: names[0]!, groups: [], expiryMs, endMs: expiryMs };
    }
    const shownNames = printableJson(names).slice(0, 300);
    throw new UnauthenticatedError(
      `the ${CERTIFICATE_MARKER} is no login: its ${this.field} is ${shownNames}, but ${problem}`,
    );
  }

  /**
   * ⛔ These principals have no prefix, so that Kafka's ACLs apply. They must not gain the ACLs of
   * any other kind.
   */
  #problemWith(name: string, users: UserTable): string | null {
    if (!isPrincipal(name)) return PRINCIPAL_RULE;
    if (users.byName.get(name)?.credentials.length) {
      return "a user with a password has that name: use the password, or delete the user";
    }
    const prefixes = [
      GROUP_PREFIX,
      ...[...this.issuers, ...users.issuerKeys.keys()].map((issuer) => `${issuer}:`),
    ];
    const isReserved = RESERVED_PRINCIPALS.includes(name) ||
      prefixes.some((prefix) => name.startsWith(prefix));
    return isReserved ? "that name is reserved: issue a certificate with another" : null;
  }
}
