/**
 * TLS connections to other systems, with their own authorities and client certificate.
 *
 * @module
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import {
  type Address,
  type Connection,
  formatAddress,
  NetworkError,
  type OutboundTls,
} from "../network.ts";
import { connectSocket, type SocketOptions } from "./socket_connection.ts";

/** Matches OpenSSL's codes for a peer certificate that fails verification. */
const CERTIFICATE_CODE = /^(?!ERR_SSL_).*CERT|^UNABLE_TO_VERIFY/;
/** Matches the failures that a listener without TLS causes. */
const NO_TLS = /does not use TLS|during the TLS handshake|ECONNRESET/;

/** See `Network.connectTls`. */
export async function connectOutboundTls(
  address: Address,
  { identity, verifiesHost, ...options }: OutboundTls & {
    timeoutMs: number;
    unreadBytesMax: number;
  },
): Promise<Connection> {
  const tls = {
    ...(identity && decryptIdentity(identity)),
    ...(!verifiesHost && { checkServerIdentity: () => undefined }),
  };
  try {
    return await connectSocket(address, { ...options, tls });
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error;
    const { code = "" } = (error.cause ?? {}) as { code?: string };
    if (CERTIFICATE_CODE.test(code)) throw new NetworkError("PeerCertificate", error.message);
    if (!NO_TLS.test(error.message)) throw error;
    throw new NetworkError(
      "NoTls",
      `${formatAddress(address)} did not complete the TLS handshake.`,
    );
  }
}

/** Returns the socket options for a client certificate. ⛔ It drops the runtime's error, which may quote the key. */
export function decryptIdentity(
  { certificate, key, passphrase }: NonNullable<OutboundTls["identity"]>,
): NonNullable<SocketOptions["tls"]> {
  let problem = "The client key is invalid, or can't be decrypted.";
  try {
    // Deno refuses a file that also has certificates, as `openssl pkcs12` writes it.
    key = /-----BEGIN ([A-Z ]*PRIVATE KEY)-----.*?-----END \1-----/s.exec(key)?.[0] ?? key;
    const decrypted = createPrivateKey(key.includes("ENCRYPTED") ? { key, passphrase } : key);
    problem = "The client certificate is invalid, or does not match the key.";
    if (new X509Certificate(certificate).checkPrivateKey(decrypted)) {
      return { cert: certificate, key: decrypted.export({ type: "pkcs8", format: "pem" }) };
    }
  } catch {
    // `problem` names the step that failed.
  }
  throw new NetworkError("OwnCertificate", problem);
}
