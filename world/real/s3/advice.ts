/**
 * Advice for the operator after a failed S3 request. Each message names the setting or permission
 * to change.
 *
 * @module
 */

import { certificateAdviceOf } from "../server_certificates.ts";
import type { S3Settings } from "./settings.ts";

/** A request that the object store rejected. */
export interface Rejection {
  status: number;
  /** The error's code and message. Empty if the response has no body. */
  reason: string;
  method: string;
  /** Empty for a request to the bucket itself. */
  key: string;
  query?: Record<string, string>;
}

/** Advice by error code or message. The first match wins. */
const BY_REASON: readonly (readonly [RegExp, string])[] = [
  [
    /SecondLevelDomainForbidden|PathStyleDomainForbidden|virtual.?host/i,
    "The object store requires virtual-hosted-style requests. Set WALRUS_S3_ADDRESSING_STYLE=virtual",
  ],
  [
    /\bKMS/i,
    "Check WALRUS_S3_ENCRYPTION and WALRUS_S3_KMS_KEY_ID, and allow kms:GenerateDataKey and kms:Decrypt for the key",
  ],
  [/encrypt/i, "Set WALRUS_S3_ENCRYPTION as the object store requires: none, AES256 or aws:kms"],
  [/BadDigest/, "The data was corrupted in transit. Check the network and any proxy"],
  [/checksum|md5/i, "Set WALRUS_S3_CHECKSUM to a supported algorithm: crc32c, md5 or none"],
  [/if-none-match|conditional/i, "Set WALRUS_S3_CONDITIONAL_WRITES=off"],
  [/InvalidAccessKeyId|SignatureDoesNotMatch/, "Check the access key and the secret access key"],
  [/ExpiredToken|InvalidToken/, "Renew the credentials, or check AWS_SESSION_TOKEN"],
  [/PermanentRedirect|AuthorizationHeaderMalformed/, "Set AWS_REGION to the bucket's region"],
  [/Quota|StorageFull/i, "The bucket is full. Raise its quota, or lower backup.retention.ms"],
];

const PROXY_ADVICE = "Check HTTP_PROXY and HTTPS_PROXY, or add the object store's host to NO_PROXY";

/**
 * Returns advice for a rejected request, or `undefined` if the general advice for the error kind
 * applies.
 */
export function adviceForRejection(rejection: Rejection, settings: S3Settings): string | undefined {
  const { reason, status } = rejection;
  if (status === 412) return undefined;
  const match = BY_REASON.find(([pattern]) => pattern.test(reason));
  if (match !== undefined) return match[1];
  if (status === 413 || /EntityTooLarge/.test(reason)) {
    return "The object store and any proxy must accept request bodies of 16 MiB (nginx: client_max_body_size)";
  }
  if (status === 407 || (settings.hasProxy && reason === "" && status >= 403 && status !== 404)) {
    return PROXY_ADVICE;
  }
  if (status === 403) return adviceForDenial(rejection, settings);
  if (/NoSuchBucket/.test(reason) && usesVirtualEndpoint(settings)) {
    return "Check the bucket name, or set WALRUS_S3_ADDRESSING_STYLE=path";
  }
  if (status === 400 || status === 405 || status === 501) {
    return "The object store does not support this request. Check AWS_ENDPOINT_URL_S3, then try " +
      "WALRUS_S3_CHECKSUM=md5 and WALRUS_S3_CONDITIONAL_WRITES=off";
  }
}

/** Returns advice for a request that got no response. `reason` is the runtime's error message. */
export function adviceForConnection(reason: string, settings: S3Settings): string | undefined {
  const isWrongName = /not valid for name|NotValidForName|altnames/i.test(reason);
  if ((isWrongName || /dns error/.test(reason)) && usesVirtualEndpoint(settings)) {
    return "Check AWS_ENDPOINT_URL_S3, or set WALRUS_S3_ADDRESSING_STYLE=path";
  }
  if (isWrongName) {
    return "Use a host name in AWS_ENDPOINT_URL_S3 that is in the certificate's subjectAltName";
  }
  if (/expired/i.test(reason)) {
    return "Renew the object store's certificate, or correct this host's clock";
  }
  if (/certificate/i.test(reason)) {
    const source =
      "AWS_CA_BUNDLE names the file with the object store's CA certificate or self-signed certificate";
    return [certificateAdviceOf(reason), source].filter(Boolean).join(". ");
  }
  if (/corrupt message|InvalidContentType/.test(reason)) {
    return "The object store does not use TLS on this port. Check the scheme in AWS_ENDPOINT_URL_S3";
  }
  return settings.hasProxy ? PROXY_ADVICE : undefined;
}

function adviceForDenial({ key, method, query = {} }: Rejection, settings: S3Settings): string {
  if (key === "") return "Allow s3:ListBucket for the bucket";
  if (method === "GET" || method === "HEAD") return "Allow s3:GetObject for the prefix";
  if (method === "DELETE") {
    if ("uploadId" in query) return "Allow s3:AbortMultipartUpload for the prefix";
    return `Allow s3:DeleteObject${"versionId" in query ? "Version" : ""} for the prefix`;
  }
  const encryption = typeof settings.encryption === "string"
    ? "If the bucket policy requires encryption, set WALRUS_S3_ENCRYPTION to AES256 or aws:kms"
    : "Check that the bucket policy accepts WALRUS_S3_ENCRYPTION and WALRUS_S3_KMS_KEY_ID";
  return `Allow s3:PutObject for the prefix. ${encryption}`;
}

function usesVirtualEndpoint({ addressingStyle, endpoint }: S3Settings): boolean {
  return addressingStyle === "virtual" && endpoint !== undefined;
}
