/**
 * What to change after a failed request. Each advice names the setting or the permission.
 *
 * @module
 */

import type { S3Settings } from "./settings.ts";

/** A request that the store has refused. */
export interface Refusal {
  status: number;
  /** The error's code and message. Empty if the response has no body. */
  reason: string;
  method: string;
  /** Empty: the bucket itself. */
  key: string;
  query?: Record<string, string>;
}

/** Advice by the error's code or message. The first match counts. */
const BY_REASON: readonly (readonly [RegExp, string])[] = [
  [
    /SecondLevelDomainForbidden|PathStyleDomainForbidden|virtual.?host/i,
    "The store needs the bucket's name in the host name. Set WALRUS_S3_ADDRESSING_STYLE=virtual",
  ],
  [
    /\bKMS/i,
    "Check WALRUS_S3_ENCRYPTION and WALRUS_S3_KMS_KEY_ID, and allow kms:GenerateDataKey and kms:Decrypt for the key",
  ],
  [/encrypt/i, "Set WALRUS_S3_ENCRYPTION to what the store needs: none, AES256 or aws:kms"],
  [/BadDigest/, "The data changed on its way. Check the network and any proxy"],
  [/checksum|md5/i, "Set WALRUS_S3_CHECKSUM to what the store accepts: crc32c, md5 or none"],
  [/if-none-match|conditional/i, "Set WALRUS_S3_CONDITIONAL_WRITES=off"],
  [/InvalidAccessKeyId|SignatureDoesNotMatch/, "Check the access key and the secret access key"],
  [/ExpiredToken|InvalidToken/, "Renew the credentials, or check AWS_SESSION_TOKEN"],
  [/PermanentRedirect|AuthorizationHeaderMalformed/, "Set AWS_REGION to the bucket's region"],
  [/Quota|StorageFull/i, "The bucket is full. Raise its quota, or lower backup.retention.ms"],
];

const PROXY_ADVICE = "Check HTTP_PROXY and HTTPS_PROXY, or add the store's host to NO_PROXY";

/** Advice for a refused request; `undefined`: the general advice for the error's kind applies. */
export function adviceForRejection(refusal: Refusal, settings: S3Settings): string | undefined {
  const { reason, status } = refusal;
  if (status === 412) return undefined;
  const known = BY_REASON.find(([pattern]) => pattern.test(reason));
  if (known !== undefined) return known[1];
  if (status === 413 || /EntityTooLarge/.test(reason)) {
    return "The store or its proxy must accept request bodies of 16 MiB (nginx: client_max_body_size)";
  }
  if (status === 407 || (settings.hasProxy && reason === "" && status >= 403 && status !== 404)) {
    return PROXY_ADVICE;
  }
  if (status === 403) return adviceForDenial(refusal, settings);
  if (/NoSuchBucket/.test(reason) && usesVirtualEndpoint(settings)) {
    return "Check the bucket's name, or set WALRUS_S3_ADDRESSING_STYLE=path";
  }
  if (status === 400 || status === 405 || status === 501) {
    return "The store doesn't support this request. Check AWS_ENDPOINT_URL_S3, then try " +
      "WALRUS_S3_CHECKSUM=md5 and WALRUS_S3_CONDITIONAL_WRITES=off";
  }
}

/** Advice for a request that got no response. `reason` is the runtime's message. */
export function adviceForConnection(reason: string, settings: S3Settings): string | undefined {
  const isWrongName = /not valid for name|NotValidForName|altnames/i.test(reason);
  if ((isWrongName || /dns error/.test(reason)) && usesVirtualEndpoint(settings)) {
    return "Check AWS_ENDPOINT_URL_S3, or set WALRUS_S3_ADDRESSING_STYLE=path";
  }
  if (isWrongName) return "Use a host name in AWS_ENDPOINT_URL_S3 that the certificate has";
  if (/expired/i.test(reason)) {
    return "Renew the store's certificate, or correct this machine's clock";
  }
  if (/certificate/i.test(reason)) {
    return "Set AWS_CA_BUNDLE to a file with the store's CA, or with its self-signed certificate";
  }
  if (/corrupt message|InvalidContentType/.test(reason)) {
    return "The store doesn't use TLS on this port. Check the scheme in AWS_ENDPOINT_URL_S3";
  }
  return settings.hasProxy ? PROXY_ADVICE : undefined;
}

function adviceForDenial({ key, method, query = {} }: Refusal, settings: S3Settings): string {
  if (key === "") return "Allow s3:ListBucket for the bucket";
  if (method === "GET" || method === "HEAD") return "Allow s3:GetObject for the folder";
  if (method === "DELETE") {
    if ("uploadId" in query) return "Allow s3:AbortMultipartUpload for the folder";
    return `Allow s3:DeleteObject${"versionId" in query ? "Version" : ""} for the folder`;
  }
  const encryption = typeof settings.encryption === "string"
    ? "If the bucket's policy requires encryption, set WALRUS_S3_ENCRYPTION to AES256 or aws:kms"
    : "Check that the bucket's policy accepts WALRUS_S3_ENCRYPTION and WALRUS_S3_KMS_KEY_ID";
  return `Allow s3:PutObject for the folder. ${encryption}`;
}

function usesVirtualEndpoint({ addressingStyle, endpoint }: S3Settings): boolean {
  return addressingStyle === "virtual" && endpoint !== undefined;
}
