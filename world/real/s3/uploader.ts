/**
 * Uploads objects to S3: small ones in one request, and large ones as multipart uploads. One part
 * is sent while the next is filled.
 *
 * `features.ts` chooses the checksum and the other optional headers.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { type ObjectBody, type ObjectHead, ObjectStoreError } from "../../object_store.ts";
import type { S3Client } from "./client.ts";
import { encryptionHeaders, type StoreFeatures, type WriteFeatures } from "./features.ts";
import { textIn } from "./xml.ts";

const PART_BYTES = 16 * 1024 * 1024;
/** Maximum number of pooled part buffers. */
const SPARE_PARTS_MAX = 4;
/** Additional timeout for CompleteMultipartUpload, in milliseconds. */
const COMPLETE_MS = 120_000;

/** Dependencies and options of {@link Uploader}. */
export interface UploadDeps {
  /** See `World.crc32c`. */
  crc32c: (bytes: Uint8Array, start: number, end: number, seed: number) => number;
  /** Part size, in bytes. S3 requires at least 5 MiB. Default: 16 MiB. */
  partBytes?: number;
}

/** The object to write. */
export interface UploadTarget {
  key: string;
  isCreateOnly: boolean;
  head: () => Promise<ObjectHead | null>;
}

/** The body of one request. */
interface Part {
  bytes: Uint8Array;
  crc: number;
}

/** A multipart upload in progress. */
interface Upload {
  key: string;
  uploadId: string;
  checksum: WriteFeatures["checksum"];
  /** One XML element for each uploaded part. */
  parts: string[];
  lengthBytes: number;
}

/** Owns the part buffers for one bucket. `S3Store` sends all uploads through it. */
export class Uploader {
  readonly #client: S3Client;
  readonly #features: StoreFeatures;
  readonly #crc32c: UploadDeps["crc32c"];
  readonly #partBytes: number;
  readonly #spareBuffers: Uint8Array[] = [];

  constructor(
    client: S3Client,
    { crc32c, features, partBytes = PART_BYTES }: UploadDeps & { features: StoreFeatures },
  ) {
    this.#features = features;
    this.#client = client;
    this.#crc32c = crc32c;
    this.#partBytes = partBytes;
  }

  /** See `ObjectStore.put`. */
  async put(target: UploadTarget, body: ObjectBody): Promise<void> {
    const buffers = [this.#takeBuffer()];
    let upload: Upload | null = null;
    let sending = Promise.resolve();
    let length = 0;
    let crc = 0;
    let objectCrc = 0;
    try {
      for await (let chunk of body instanceof Uint8Array ? [body] : body) {
        while (chunk.length > 0) {
          if (length === this.#partBytes) {
            await sending;
            upload ??= await this.#begin(target.key);
            sending = this.#sendPart(upload, { bytes: buffers[0]!, crc });
            sending.catch(() => {}); // it is awaited later
            buffers.unshift(buffers.length === 1 ? this.#takeBuffer() : buffers.pop()!);
            length = 0;
            crc = 0;
          }
          const taken = chunk.subarray(0, this.#partBytes - length);
          buffers[0]!.set(taken, length);
          // Checksum each chunk while it is in the CPU cache. Checksumming a whole part would block
          // for milliseconds.
          crc = this.#crc32c(taken, 0, taken.length, crc);
          objectCrc = upload === null ? crc : this.#crc32c(taken, 0, taken.length, objectCrc);
          length += taken.length;
          chunk = chunk.subarray(taken.length);
        }
      }
      const lastPart = { bytes: buffers[0]!.subarray(0, length), crc };
      if (upload === null) return await this.#putSingle(target, lastPart);
      await sending;
      await this.#sendPart(upload, lastPart);
      await this.#complete({ ...upload, crc: objectCrc }, target);
    } catch (error) {
      await sending.catch(() => {});
      if (upload !== null) await this.#abort(upload).catch(() => {});
      throw error;
    } finally {
      this.#spareBuffers.push(...buffers.slice(0, SPARE_PARTS_MAX - this.#spareBuffers.length));
    }
  }

  /** Starts a multipart upload and aborts it, to test the permission. @throws {ObjectStoreError} */
  async tryAbort(key: string): Promise<void> {
    await this.#abort(await this.#begin(key));
  }

  #takeBuffer(): Uint8Array {
    return this.#spareBuffers.pop() ?? new Uint8Array(this.#partBytes);
  }

  async #putSingle(target: UploadTarget, part: Part): Promise<void> {
    await this.#features.write(async (features) => {
      const headers = {
        ...checksumHeaders(part, features.checksum),
        ...encryptionHeaders(features),
        ...await conditionHeaders(target, features),
      };
      return { method: "PUT", key: target.key, headers, body: part.bytes };
    });
  }

  async #begin(key: string): Promise<Upload> {
    let checksum: Upload["checksum"] = "none";
    const { bytes } = await this.#features.write((features) => {
      checksum = features.checksum;
      const headers = {
        ...(checksum === "crc32c" &&
          { "x-amz-checksum-algorithm": "CRC32C", "x-amz-checksum-type": "FULL_OBJECT" }),
        ...encryptionHeaders(features),
      };
      return { method: "POST", key, query: { uploads: "" }, headers };
    });
    const uploadId = textIn(new TextDecoder().decode(bytes), "UploadId");
    if (uploadId === "") {
      throw new ObjectStoreError("unavailable", `the server returned no upload id for ${key}`);
    }
    return { key, uploadId, checksum, parts: [], lengthBytes: 0 };
  }

  async #sendPart(upload: Upload, part: Part): Promise<void> {
    const { checksum, key, parts, uploadId } = upload;
    const body = part.bytes;
    const query = { partNumber: String(parts.length + 1), uploadId };
    const headers = checksumHeaders(part, checksum);
    upload.lengthBytes += body.length;
    const request = { method: "PUT", key, query, headers, body } as const;
    const response = await this.#client.send(request).catch((error) => {
      this.#features.onPartFailed(error);
      throw error;
    });
    const crc = headers["x-amz-checksum-crc32c"];
    const etag = response.headers.get("etag");
    parts.push(
      `<Part><PartNumber>${query.partNumber}</PartNumber><ETag>${etag}</ETag>` +
        `${crc === undefined ? "" : `<ChecksumCRC32C>${crc}</ChecksumCRC32C>`}</Part>`,
    );
  }

  async #complete(upload: Upload & { crc: number }, target: UploadTarget): Promise<void> {
    const { crc, key, lengthBytes, parts, uploadId } = upload;
    const hasChecksums = upload.checksum === "crc32c";
    const xml = `<CompleteMultipartUpload>${parts.join("")}</CompleteMultipartUpload>`;
    await this.#features.write(async (features) => {
      const checksum = hasChecksums && features.checksum === "crc32c" &&
        { "x-amz-checksum-crc32c": crcText(crc), "x-amz-checksum-type": "FULL_OBJECT" };
      const headers = { ...checksum, ...await conditionHeaders(target, features) };
      const body = new TextEncoder().encode(xml);
      return { method: "POST", key, query: { uploadId }, headers, body, workMs: COMPLETE_MS };
    });
    // ⛔ Verify the object. Status 200 is sent before the upload completes, and the response body
    // may be truncated.
    const head = await target.head();
    if (head?.lengthBytes === lengthBytes && (!hasChecksums || (head.crc32c ?? crc) === crc)) {
      return;
    }
    throw new ObjectStoreError("unavailable", `object ${key} does not match the uploaded data`);
  }

  /**
   * Uploaded parts are billed until the upload is aborted. If this fails, only a lifecycle rule
   * removes them.
   */
  async #abort({ key, uploadId }: Upload): Promise<void> {
    await this.#client.send({ method: "DELETE", key, query: { uploadId } });
  }
}

function checksumHeaders(
  { bytes, crc }: Part,
  checksum: WriteFeatures["checksum"],
): Record<string, string> {
  if (checksum === "crc32c") return { "x-amz-checksum-crc32c": crcText(crc) };
  if (checksum === "none") return {};
  return { "content-md5": createHash("md5").update(bytes).digest("base64") };
}

async function conditionHeaders(
  { head, isCreateOnly, key }: UploadTarget,
  { hasConditions }: WriteFeatures,
): Promise<Record<string, string>> {
  if (!isCreateOnly) return {};
  if (hasConditions) return { "if-none-match": "*" };
  if (await head() === null) return {};
  throw new ObjectStoreError("exists", `${key} exists`);
}

function crcText(crc: number): string {
  return Uint8Array.of(crc >>> 24, crc >>> 16, crc >>> 8, crc).toBase64();
}
