/**
 * Writes objects to S3: a small one with one request, a large one in parts. One part is sent while the next is filled.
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
/** Memory for so many parts is kept between uploads. */
const SPARE_PARTS_MAX = 4;
/** The time that a server gets to join the parts, milliseconds. */
const COMPLETE_MS = 120_000;

/** What uploads need. */
export interface UploadParts {
  /** As in `World`. */
  crc32c: (bytes: Uint8Array, start: number, end: number, seed: number) => number;
  /** S3 wants at least 5 MiB. Default: 16 MiB. */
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

/** An object that is being written in parts. */
interface Upload {
  key: string;
  uploadId: string;
  checksum: WriteFeatures["checksum"];
  /** An element of XML for each part that the server has. */
  parts: string[];
  lengthBytes: number;
}

/** One for each bucket. */
export class Uploader {
  readonly #client: S3Client;
  readonly #features: StoreFeatures;
  readonly #crc32c: UploadParts["crc32c"];
  readonly #partBytes: number;
  readonly #spare: Uint8Array[] = [];

  constructor(
    client: S3Client,
    { crc32c, features, partBytes = PART_BYTES }: UploadParts & { features: StoreFeatures },
  ) {
    this.#features = features;
    this.#client = client;
    this.#crc32c = crc32c;
    this.#partBytes = partBytes;
  }

  /** See `ObjectStore.put`. */
  async put(target: UploadTarget, body: ObjectBody): Promise<void> {
    const memories = [this.#takeMemory()];
    let upload: Upload | null = null;
    let sending = Promise.resolve();
    let length = 0, crc = 0, wholeCrc = 0;
    try {
      for await (let piece of body instanceof Uint8Array ? [body] : body) {
        while (piece.length > 0) {
          if (length === this.#partBytes) {
            await sending;
            upload ??= await this.#begin(target.key);
            sending = this.#sendPart(upload, { bytes: memories[0]!, crc });
            sending.catch(() => {}); // it is awaited later
            memories.unshift(memories.length === 1 ? this.#takeMemory() : memories.pop()!);
            length = crc = 0;
          }
          const taken = piece.subarray(0, this.#partBytes - length);
          memories[0]!.set(taken, length);
          // Now it is in the processor's cache. Of a whole part this would take milliseconds at once.
          crc = this.#crc32c(taken, 0, taken.length, crc);
          wholeCrc = upload === null ? crc : this.#crc32c(taken, 0, taken.length, wholeCrc);
          length += taken.length;
          piece = piece.subarray(taken.length);
        }
      }
      const rest = { bytes: memories[0]!.subarray(0, length), crc };
      if (upload === null) return await this.#putWhole(target, rest);
      await sending;
      await this.#sendPart(upload, rest);
      await this.#complete({ ...upload, crc: wholeCrc }, target);
    } catch (error) {
      await sending.catch(() => {});
      if (upload !== null) await this.#abort(upload).catch(() => {});
      throw error;
    } finally {
      this.#spare.push(...memories.slice(0, SPARE_PARTS_MAX - this.#spare.length));
    }
  }

  /** Begins a multipart upload and aborts it, to test the permission. @throws {ObjectStoreError} */
  async tryAbort(key: string): Promise<void> {
    await this.#abort(await this.#begin(key));
  }

  #takeMemory(): Uint8Array {
    return this.#spare.pop() ?? new Uint8Array(this.#partBytes);
  }

  async #putWhole(target: UploadTarget, part: Part): Promise<void> {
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
      throw new ObjectStoreError("unavailable", `no id for the upload of ${key}`);
    }
    return { key, uploadId, checksum, parts: [], lengthBytes: 0 };
  }

  async #sendPart(upload: Upload, part: Part): Promise<void> {
    const { checksum, key, parts, uploadId } = upload, body = part.bytes;
    const query = { partNumber: String(parts.length + 1), uploadId };
    const headers = checksumHeaders(part, checksum);
    upload.lengthBytes += body.length;
    const request = { method: "PUT", key, query, headers, body } as const;
    const answer = await this.#client.send(request).catch((error) => {
      this.#features.onPartFailed(error);
      throw error;
    });
    const crc = headers["x-amz-checksum-crc32c"];
    parts.push(
      `<Part><PartNumber>${query.partNumber}</PartNumber><ETag>${
        answer.headers.get("etag")
      }</ETag>` +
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
    // ⛔ The status 200 comes before the work is done, and the body may be cut.
    const head = await target.head();
    if (head?.lengthBytes === lengthBytes && (!hasChecksums || (head.crc32c ?? crc) === crc)) {
      return;
    }
    throw new ObjectStoreError("unavailable", `${key} is not what was uploaded`);
  }

  /** Parts cost money until their upload is aborted. If this fails, only a lifecycle rule removes them. */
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
