/**
 * Which optional headers requests have. A setting decides, unless it is `auto`. Then a refused request is repeated with
 * other headers, and the change is kept only if the store accepts it.
 *
 * | feature            | first              | after a refusal                                             |
 * | ------------------ | ------------------ | ----------------------------------------------------------- |
 * | checksum           | CRC-32C            | `Content-MD5`, which costs 2 s of processor time for a GiB  |
 * | conditional writes | `If-None-Match: *` | a HEAD before the write                                     |
 * | encryption         | no header          | a header that names the bucket's default encryption         |
 * | checksums in HEAD  | asked for          | not asked for                                               |
 *
 * @module
 */

import type { Clock } from "../../clock.ts";
import { isObjectStoreError } from "../../object_store.ts";
import { type S3Answer, type S3Client, S3Error, type S3Request } from "./client.ts";
import type { Encryption } from "./settings.ts";
import { textIn } from "./xml.ts";

/** A detected encryption is detected again after this time, since the bucket's default can change. Milliseconds. */
const ENCRYPTION_MS = 3_600_000;
/** With these codes a store can refuse a header without naming it. */
const UNSUPPORTED_CODES: readonly string[] = ["InvalidArgument", "InvalidRequest"];

/** The optional headers of a write. */
export interface WriteFeatures {
  checksum: "crc32c" | "md5" | "none";
  hasConditions: boolean;
  encryption: Encryption | null;
}

/** Owns what is detected about one store. `S3Store` and `Uploader` send their writes and HEADs through it. */
export class StoreFeatures {
  readonly #client: S3Client;
  readonly #clock: Pick<Clock, "nowMs">;
  #refusesCrc = false;
  #refusesChecksumMode = false;
  #refusesConditions = false;
  #required: { encryption: Encryption; endMs: number } | null = null;

  constructor(client: S3Client, clock: Pick<Clock, "nowMs">) {
    this.#client = client;
    this.#clock = clock;
  }

  /** What the next write uses. */
  async current(): Promise<WriteFeatures> {
    const { checksum, conditionalWrites, encryption } = await this.#client.settings();
    if (this.#required !== null && this.#clock.nowMs() >= this.#required.endMs) {
      this.#required = null;
    }
    return {
      checksum: checksum !== "auto" ? checksum : this.#refusesCrc ? "md5" : "crc32c",
      hasConditions: conditionalWrites === "auto" && !this.#refusesConditions,
      encryption: typeof encryption === "string" ? this.#required?.encryption ?? null : encryption,
    };
  }

  /** Sends the write that `make` builds. Each fallback changes one feature, so there are at most four attempts. */
  async write(
    make: (features: WriteFeatures) => S3Request | Promise<S3Request>,
  ): Promise<S3Answer> {
    const first = await this.current();
    let denial: unknown = null;
    for (let features = first;;) {
      const request = await make(features);
      try {
        const answer = await this.#client.send(request);
        this.#keep(features, first);
        return answer;
      } catch (error) {
        if (!(error instanceof S3Error) || error.kind === "exists") throw error;
        const next = await this.#fallback(error, { features, request });
        // If the encryption header didn't help, the denial was about something else.
        if (next === null) throw denial ?? error;
        if (next.encryption !== features.encryption) denial = error;
        features = next;
      }
    }
  }

  /** A part's checksum is fixed when its upload begins. After a refusal the caller's next upload uses MD5. */
  onPartFailed(error: unknown): void {
    if (!(error instanceof S3Error) || !isUnsupported(error)) return;
    if (error.status === 501 || /checksum|md5/i.test(error.reason)) this.#refusesCrc = true;
  }

  /** Sends HEAD for an object, and asks for its checksum if the store supports that. */
  async head(key: string): Promise<S3Answer> {
    const { readsChecksums } = await this.#client.settings();
    const { checksum } = await this.current();
    const request = { method: "HEAD", key } as const;
    if (!readsChecksums || checksum !== "crc32c" || this.#refusesChecksumMode) {
      return await this.#client.send(request);
    }
    try {
      return await this.#client.send({ ...request, headers: { "x-amz-checksum-mode": "ENABLED" } });
    } catch (error) {
      // The response has no body that could name the header.
      if (!(error instanceof S3Error) || (error.status !== 400 && error.status !== 501)) {
        throw error;
      }
    }
    try {
      const answer = await this.#client.send(request);
      this.#refusesChecksumMode = true;
      return answer;
    } catch (error) {
      if (error instanceof S3Error && error.status === 404) this.#refusesChecksumMode = true;
      throw error;
    }
  }

  #keep({ checksum, encryption, hasConditions }: WriteFeatures, first: WriteFeatures): void {
    if (checksum !== first.checksum) this.#refusesCrc = true;
    if (hasConditions !== first.hasConditions) this.#refusesConditions = true;
    if (encryption !== null && encryption !== first.encryption) {
      this.#required = { encryption, endMs: this.#clock.nowMs() + ENCRYPTION_MS };
    }
  }

  /** The features for another attempt; `null`: none can help. */
  async #fallback(
    error: S3Error,
    { features, request }: { features: WriteFeatures; request: S3Request },
  ): Promise<WriteFeatures | null> {
    const settings = await this.#client.settings();
    const { headers = {}, query = {} } = request;
    if (error.code === "AccessDenied") {
      const mayAdd = settings.encryption === "auto" && features.encryption === null &&
        !("uploadId" in query);
      const encryption = mayAdd ? await this.#defaultEncryption() : null;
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
   * ⛔ A header overrides the bucket's default, so a guess could replace a KMS key with weaker encryption. Without the
   * permission to read the default, the result is `null`, and the user must choose.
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

/** The headers for PutObject, CreateMultipartUpload and CopyObject. S3 refuses them in other requests. */
export function encryptionHeaders({ encryption }: WriteFeatures): Record<string, string> {
  if (encryption === null) return {};
  const { algorithm, kmsKeyId } = encryption;
  return {
    "x-amz-server-side-encryption": algorithm,
    ...(kmsKeyId && { "x-amz-server-side-encryption-aws-kms-key-id": kmsKeyId }),
  };
}

/** Whether the store may have refused a header. `BadDigest` means that it has checked the checksum. */
function isUnsupported({ code, reason, status }: S3Error): boolean {
  if (status !== 400 || code === "BadDigest") return status === 501;
  return UNSUPPORTED_CODES.includes(code) || /checksum|md5|if-none-match|condition/i.test(reason);
}
