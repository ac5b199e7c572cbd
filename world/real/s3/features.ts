/**
 * Detects which optional request headers the object store supports. An explicit setting takes
 * precedence. With `auto`, a rejected request is retried with a fallback, which is adopted only if
 * the retry succeeds.
 *
 * | feature            | default            | fallback                                            |
 * | ------------------ | ------------------ | --------------------------------------------------- |
 * | checksum           | CRC-32C            | `Content-MD5`, which costs 2 s of CPU time per GiB  |
 * | conditional writes | `If-None-Match: *` | a HEAD before the write                             |
 * | encryption         | no header          | a header that names the bucket's default encryption |
 * | checksums in HEAD  | requested          | not requested                                       |
 *
 * @module
 */

import type { Clock } from "../../clock.ts";
import { isObjectStoreError } from "../../object_store.ts";
import { type S3Client, S3Error, type S3Request, type S3Response } from "./client.ts";
import type { Encryption } from "./settings.ts";
import { textIn } from "./xml.ts";

/** Lifetime of a detected encryption setting, in milliseconds. The bucket's default can change. */
const ENCRYPTION_TTL_MS = 3_600_000;
/** Error codes with which an object store may reject a header without naming it. */
const UNSUPPORTED_CODES: readonly string[] = ["InvalidArgument", "InvalidRequest"];

/** The optional headers of a write. */
export interface WriteFeatures {
  checksum: "crc32c" | "md5" | "none";
  hasConditions: boolean;
  encryption: Encryption | null;
}

/**
 * Owns the detected features of one object store. `S3Store` and `Uploader` send their writes and
 * HEADs through it.
 */
export class StoreFeatures {
  readonly #client: S3Client;
  readonly #clock: Pick<Clock, "nowMs">;
  #rejectsCrc = false;
  #rejectsChecksumMode = false;
  #rejectsConditions = false;
  #detected: { encryption: Encryption; endMs: number } | null = null;

  constructor(client: S3Client, clock: Pick<Clock, "nowMs">) {
    this.#client = client;
    this.#clock = clock;
  }

  /** Returns the features for the next write. */
  async current(): Promise<WriteFeatures> {
    const { checksum, conditionalWrites, encryption } = await this.#client.settings();
    if (this.#detected !== null && this.#clock.nowMs() >= this.#detected.endMs) {
      this.#detected = null;
    }
    return {
      checksum: checksum !== "auto" ? checksum : this.#rejectsCrc ? "md5" : "crc32c",
      hasConditions: conditionalWrites === "auto" && !this.#rejectsConditions,
      encryption: typeof encryption === "string" ? this.#detected?.encryption ?? null : encryption,
    };
  }

  /**
   * Sends the write that `build` builds. Each fallback changes one feature, so there are at most
   * four attempts.
   */
  async write(
    build: (features: WriteFeatures) => S3Request | Promise<S3Request>,
  ): Promise<S3Response> {
    const first = await this.current();
    let denial: unknown = null;
    for (let features = first;;) {
      const request = await build(features);
      try {
        const response = await this.#client.send(request);
        this.#adoptFallbacks(features, first);
        return response;
      } catch (error) {
        if (!(error instanceof S3Error) || error.kind === "exists") throw error;
        const next = await this.#fallback(error, { features, request });
        // If the encryption header did not help, the original denial had another cause.
        if (next === null) throw denial ?? error;
        if (next.encryption !== features.encryption) denial = error;
        features = next;
      }
    }
  }

  /**
   * The checksum algorithm is fixed when a multipart upload starts, so a rejection switches the
   * next one to MD5.
   */
  onPartFailed(error: unknown): void {
    if (!(error instanceof S3Error) || !isUnsupported(error)) return;
    if (error.status === 501 || /checksum|md5/i.test(error.reason)) this.#rejectsCrc = true;
  }

  /** Sends HEAD for an object, and requests its checksum if the object store supports that. */
  async head(key: string): Promise<S3Response> {
    const { readsChecksums } = await this.#client.settings();
    const { checksum } = await this.current();
    const request = { method: "HEAD", key } as const;
    if (!readsChecksums || checksum !== "crc32c" || this.#rejectsChecksumMode) {
      return await this.#client.send(request);
    }
    try {
      return await this.#client.send({ ...request, headers: { "x-amz-checksum-mode": "ENABLED" } });
    } catch (error) {
      // A HEAD response has no body that could name the rejected header.
      if (!(error instanceof S3Error) || (error.status !== 400 && error.status !== 501)) {
        throw error;
      }
    }
    try {
      const response = await this.#client.send(request);
      this.#rejectsChecksumMode = true;
      return response;
    } catch (error) {
      if (error instanceof S3Error && error.status === 404) this.#rejectsChecksumMode = true;
      throw error;
    }
  }

  #adoptFallbacks(
    { checksum, encryption, hasConditions }: WriteFeatures,
    first: WriteFeatures,
  ): void {
    if (checksum !== first.checksum) this.#rejectsCrc = true;
    if (hasConditions !== first.hasConditions) this.#rejectsConditions = true;
    if (encryption !== null && encryption !== first.encryption) {
      this.#detected = { encryption, endMs: this.#clock.nowMs() + ENCRYPTION_TTL_MS };
    }
  }

  /** Returns the features for another attempt, or `null` if no fallback applies. */
  async #fallback(
    error: S3Error,
    { features, request }: { features: WriteFeatures; request: S3Request },
  ): Promise<WriteFeatures | null> {
    const settings = await this.#client.settings();
    const { headers = {}, query = {} } = request;
    if (error.code === "AccessDenied") {
      const canAddEncryption = settings.encryption === "auto" && features.encryption === null &&
        !("uploadId" in query);
      const encryption = canAddEncryption ? await this.#defaultEncryption() : null;
      return encryption && { ...features, encryption };
    }
    if (!isUnsupported(error)) return null;
    const hasCrc = Object.keys(headers).some((name) => name.startsWith("x-amz-checksum"));
    const hasCondition = "if-none-match" in headers;
    const blamesCondition = hasCondition && /if-none-match|condition/i.test(error.reason);
    if (hasCrc && settings.checksum === "auto" && !blamesCondition) {
      return { ...features, checksum: "md5" };
    }
    return hasCondition ? { ...features, hasConditions: false } : null;
  }

  /**
   * Reads the bucket's default encryption, for a bucket that requires an encryption header on
   * writes. ⛔ That header overrides the default, so a guess could replace a KMS key with weaker
   * encryption. Returns `null` if the default can't be read, for example without permission. The
   * operator must then configure the encryption.
   */
  async #defaultEncryption(): Promise<Encryption | null> {
    let xml = "";
    try {
      const request = { method: "GET", key: "", query: { encryption: "" } } as const;
      xml = new TextDecoder().decode((await this.#client.send(request)).bytes);
    } catch (error) {
      const hasNoDefault = error instanceof S3Error && !isObjectStoreError(error, "noBucket") &&
        (error.status === 404 || error.status === 501);
      if (!hasNoDefault) return null;
    }
    const algorithm = textIn(xml, "SSEAlgorithm") || "AES256";
    const kmsKeyId = textIn(xml, "KMSMasterKeyID") || undefined;
    return /^[!-~]+$/.test(`${algorithm}${kmsKeyId}`) ? { algorithm, kmsKeyId } : null;
  }
}

/**
 * Returns the headers for PutObject, CreateMultipartUpload and CopyObject. S3 rejects them in other
 * requests.
 */
export function encryptionHeaders({ encryption }: WriteFeatures): Record<string, string> {
  if (encryption === null) return {};
  const { algorithm, kmsKeyId } = encryption;
  return {
    "x-amz-server-side-encryption": algorithm,
    ...(kmsKeyId && { "x-amz-server-side-encryption-aws-kms-key-id": kmsKeyId }),
  };
}

/**
 * Whether the error may indicate an unsupported header. `BadDigest` shows that the checksum is
 * supported.
 */
function isUnsupported({ code, reason, status }: S3Error): boolean {
  if (status !== 400 || code === "BadDigest") return status === 501;
  return UNSUPPORTED_CODES.includes(code) || /checksum|md5|if-none-match|condition/i.test(reason);
}
