/**
 * Implements `ObjectStore` with S3 requests.
 *
 * @module
 */

import {
  bytesMaxOf,
  checkObjectName,
  isObjectName,
  type ObjectBody,
  type ObjectBytes,
  type ObjectHead,
  type ObjectPage,
  type ObjectRange,
  type ObjectStore,
  ObjectStoreError,
  PREFIXES_MAX,
  resolveRange,
  type StoreFinding,
} from "../../object_store.ts";
import { ARCHIVES, harmfulRules, reviewBucket, reviewFeatures } from "./bucket_review.ts";
import { encodeKey, S3Client, type S3ClientDeps, S3Error, type S3Response } from "./client.ts";
import { Deleter } from "./deleter.ts";
import { encryptionHeaders, StoreFeatures } from "./features.ts";
import { type UploadDeps, Uploader } from "./uploader.ts";
import { elementsIn, textIn } from "./xml.ts";

/** Additional timeout for CopyObject, in milliseconds. */
const COPY_TIMEOUT_MS = 200_000;
/**
 * For this time (ms) after a successful listing, a 404 from HEAD means a missing object, not a
 * missing bucket.
 */
const BUCKET_SEEN_MS = 600_000;
/** Maximum number of list pages that one call reads. */
const PAGES_MAX = 1000;
/** Maximum number of pages of versions that one call deletes. */
const VERSION_PAGES_MAX = 10;

/** An object store under one prefix of an S3 bucket. */
export class S3Store implements ObjectStore {
  readonly url: string;
  readonly #bucket: string;
  /** The key prefix. It is empty or ends with a slash. */
  readonly #root: string;
  readonly #deps: S3ClientDeps;
  readonly #client: S3Client;
  readonly #features: StoreFeatures;
  readonly #uploader: Uploader;
  readonly #deleter: Deleter;
  #bucketSeenMs = -Infinity;

  /** @param url `s3://BUCKET` or `s3://BUCKET/PREFIX`. */
  constructor(url: string, deps: S3ClientDeps & UploadDeps) {
    const [bucket, ...components] = url.slice("s3://".length).split("/");
    this.url = url;
    this.#bucket = bucket!;
    this.#root = components.map((name) => `${name}/`).join("");
    this.#deps = deps;
    this.#client = new S3Client(this.#bucket, deps);
    this.#features = new StoreFeatures(this.#client, deps.clock);
    this.#uploader = new Uploader(this.#client, { ...deps, features: this.#features });
    this.#deleter = new Deleter(this.#client, deps.clock);
  }

  async put(name: string, body: ObjectBody, { isCreateOnly = false } = {}): Promise<void> {
    const head = () => this.head(name);
    await this.#uploader.put({ key: this.#keyOf(name), isCreateOnly, head }, body);
  }

  async get(name: string, range: ObjectRange): Promise<ObjectBytes> {
    const key = this.#keyOf(name);
    const bytesMax = bytesMaxOf(range);
    const headers = rangeHeaderOf(range);
    const response = await this.#client.send({ method: "GET", key, headers, bytesMax }).catch(
      async (error) => {
        if (error instanceof S3Error && error.status === 416) return null;
        throw await this.#translateDenial(error, name);
      },
    );
    if (response === null) return await this.#handleUnsatisfiableRange(name, range);
    const [, first, all] = /(\d+)-\d+\/(\d+)/.exec(response.headers.get("content-range") ?? "") ??
      [];
    // A server may ignore the range and send the entire object.
    const lengthBytes = Number(all ?? response.bytes.length);
    const { start, end } = resolveRange(range, { name, lengthBytes });
    const skipBytes = start - Number(first ?? 0);
    const bytes = response.bytes.subarray(skipBytes, skipBytes + end - start);
    if (skipBytes >= 0 && bytes.length === end - start) return { bytes, lengthBytes };
    throw new ObjectStoreError(
      "unavailable",
      `GET ${this.url}/${name}: the response does not match the requested range`,
    );
  }

  async head(name: string): Promise<ObjectHead | null> {
    let headers: Headers;
    try {
      ({ headers } = await this.#features.head(this.#keyOf(name)));
    } catch (error) {
      if (!(error instanceof S3Error) || error.status >= 500) throw error;
      const isSeen = this.#deps.clock.nowMs() - this.#bucketSeenMs < BUCKET_SEEN_MS;
      if (error.status === 404 && isSeen) return null;
      // A HEAD response has no error body, so use a listing to find the cause.
      const isListed = await this.#isListed(name);
      if (error.status === 404 || (error.status === 403 && !isListed)) return null;
      throw error;
    }
    // Ignore a multipart object's composite checksum, which ends with `-` and the number of parts.
    const checksum = /^[\w+/]{6}==$/.exec(headers.get("x-amz-checksum-crc32c") ?? "")?.[0];
    const isRestored = headers.get("x-amz-restore")?.includes('ongoing-request="false"');
    return {
      name,
      lengthBytes: Number(headers.get("content-length")),
      modifiedMs: Date.parse(headers.get("last-modified") ?? ""),
      isArchived: headers.has("x-amz-archive-status") ||
        (ARCHIVES.includes(headers.get("x-amz-storage-class")!) && !isRestored),
      crc32c: checksum ? new DataView(Uint8Array.fromBase64(checksum).buffer).getUint32(0) : null,
    };
  }

  async list(prefix: string, { after = "" }: { after?: string } = {}): Promise<ObjectPage> {
    const query = { prefix, ...(after && { "start-after": this.#root + after }) };
    // A page may be empty even though more follow.
    for await (const xml of this.#pages(query)) {
      const objects = elementsIn(xml, "Contents").map((one) => ({
        name: textIn(one, "Key").slice(this.#root.length),
        lengthBytes: Number(textIn(one, "Size")),
        modifiedMs: Date.parse(textIn(one, "LastModified")),
        isArchived: ARCHIVES.includes(textIn(one, "StorageClass")),
      }))
        // Some tools create directory marker objects. SeaweedFS with versioning also returns
        // `after` itself.
        .filter(({ name }) => isObjectName(name) && name > after);
      if (objects.length > 0) return { objects, hasMore: textIn(xml, "IsTruncated") === "true" };
    }
    return { objects: [], hasMore: false };
  }

  async prefixes(prefix: string): Promise<string[]> {
    const names: string[] = [];
    for await (const xml of this.#pages({ prefix, delimiter: "/" })) {
      for (const one of elementsIn(xml, "CommonPrefixes")) {
        const name = textIn(one, "Prefix").slice(this.#root.length + prefix.length, -1);
        if (isObjectName(name)) names.push(name);
      }
      if (names.length > PREFIXES_MAX) {
        throw new ObjectStoreError(
          "invalid",
          `${this.url}/${prefix} has more than ${PREFIXES_MAX} prefixes`,
        );
      }
    }
    return names;
  }

  async delete(name: string): Promise<void> {
    await this.deleteMany([name]);
  }

  async deleteMany(names: readonly string[]): Promise<void> {
    await this.#deleter.deleteMany(names.map((name) => this.#keyOf(name)));
  }

  /** CopyObject supports objects up to 5 GiB. */
  async copy(from: string, to: string): Promise<void> {
    const key = this.#keyOf(to);
    const path = `/${this.#bucket}/${encodeKey(this.#keyOf(from))}`;
    // A copy doesn't inherit the encryption of its source.
    await this.#features.write((features) => {
      const headers = { "x-amz-copy-source": path, ...encryptionHeaders(features) };
      return { method: "PUT", key, headers, workMs: COPY_TIMEOUT_MS };
    }).catch(async (error) => {
      throw await this.#translateDenial(error, from);
    });
    // ⛔ Verify the copy. Status 200 is sent before the copy completes, and the response body may be
    // truncated.
    const [source, copy] = await Promise.all([this.head(from), this.head(to)]);
    if (copy !== null && copy.lengthBytes === source?.lengthBytes) return;
    throw new ObjectStoreError(
      "unavailable",
      `the copy of ${this.url}/${from} to ${this.url}/${to} is incomplete`,
    );
  }

  async nowMs(): Promise<number> {
    const { headers } = await this.#client.send({ method: "HEAD", key: "" }).catch((error) => {
      // A caller with permissions for only a prefix gets a 403, but the response still has the
      // time.
      if (error instanceof S3Error && error.status === 403) return error;
      if (error.status !== 404) throw error;
      throw new ObjectStoreError("noBucket", `bucket s3://${this.#bucket} does not exist`);
    });
    const nowMs = Date.parse(headers.get("date") ?? "");
    if (nowMs > 0) return nowMs;
    throw new ObjectStoreError("unavailable", `the response from ${this.url} has no Date header`);
  }

  lifecycleRules(prefix: string): Promise<string[]> {
    return harmfulRules(this.#client, this.#root + prefix);
  }

  async review(scratch: string): Promise<StoreFinding[]> {
    const abortFinding = await this.#uploader.tryAbort(this.#keyOf(scratch)).then(
      (): StoreFinding => ({ status: "ok", text: "abort a multipart upload" }),
      ({ advice, message }: ObjectStoreError): StoreFinding => (
        { status: "warn", text: `abort a multipart upload: ${message}`, advice }
      ),
    );
    return [
      abortFinding,
      await this.#deleter.review(this.#keyOf(scratch), () => this.put(scratch, new Uint8Array(1))),
      ...reviewFeatures(await this.#features.current(), await this.#client.settings()),
      ...await reviewBucket(this.#client, this.#root),
    ];
  }

  async deleteVersions(name: string): Promise<void> {
    const prefix = `${this.#keyOf(name)}/`;
    const request = { method: "GET", key: "", query: { versions: "", prefix } } as const;
    // Each page is deleted, so always request the first page.
    for (let count = 0; count < VERSION_PAGES_MAX; count++) {
      const xml = textOf(await this.#client.send(request));
      const versions = [...elementsIn(xml, "Version"), ...elementsIn(xml, "DeleteMarker")]
        .map((one) => ({ key: textIn(one, "Key"), versionId: textIn(one, "VersionId") }))
        .filter(({ key }) => key.startsWith(prefix) && isObjectName(key.slice(prefix.length)));
      if (versions.length === 0) return;
      await this.#deleter.deleteEach(versions);
    }
    throw new ObjectStoreError(
      "unavailable",
      `failed to delete all object versions under ${this.url}/${name}/`,
    );
  }

  /** Closes the connections. */
  close(): Promise<void> {
    return this.#client.close();
  }

  #keyOf(name: string): string {
    checkObjectName(name);
    return this.#root + name;
  }

  /**
   * Turns `AccessDenied` into a `missing` error if the object doesn't exist. S3 responds with 403
   * for a missing object if the caller may not list the entire bucket. ⛔ A successful listing must
   * confirm that the object is absent. Otherwise a revoked permission would look like data loss.
   */
  async #translateDenial(error: unknown, name: string): Promise<unknown> {
    if (!(error instanceof S3Error) || error.code !== "AccessDenied") return error;
    if (await this.#isListed(name).catch(() => true)) return error;
    return new ObjectStoreError("missing", `${this.url}/${name} doesn't exist`);
  }

  /** A name sorts before all names that it is a prefix of, so only the first key needs checking. */
  async #isListed(name: string): Promise<boolean> {
    for await (const xml of this.#pages({ prefix: name, "max-keys": "1" })) {
      const [first] = elementsIn(xml, "Contents");
      if (first !== undefined) return textIn(first, "Key") === this.#root + name;
    }
    return false;
  }

  /**
   * Handles status 416 (Range Not Satisfiable). Some servers also return it if the object is
   * smaller than `last`.
   */
  async #handleUnsatisfiableRange(name: string, range: ObjectRange): Promise<ObjectBytes> {
    const head = await this.head(name);
    if (head === null) throw new ObjectStoreError("missing", `${this.url}/${name} was deleted`);
    const { start, end } = resolveRange(range, head);
    if (start === end) return { bytes: new Uint8Array(0), lengthBytes: head.lengthBytes };
    if ("last" in range && start === 0) return await this.get(name, { bytesMax: range.last });
    throw new ObjectStoreError(
      "unavailable",
      `GET ${this.url}/${name}: the server rejected a valid range`,
    );
  }

  async #page(query: { prefix: string } & Record<string, string>): Promise<string> {
    const all = { "list-type": "2", ...query, prefix: this.#root + query.prefix };
    const xml = textOf(await this.#client.send({ method: "GET", key: "", query: all }));
    // A response from a proxy or another service must not be mistaken for an empty bucket.
    if (!xml.includes("</ListBucketResult>")) {
      throw new ObjectStoreError("unavailable", `${this.url} did not return a valid S3 response`);
    }
    this.#bucketSeenMs = this.#deps.clock.nowMs();
    return xml;
  }

  async *#pages(query: { prefix: string } & Record<string, string>): AsyncGenerator<string> {
    for (let token = "", count = 0; count < PAGES_MAX; count++) {
      const next = token === "" ? {} : { "continuation-token": token };
      const xml = await this.#page({ ...query, ...next });
      yield xml;
      token = textIn(xml, "NextContinuationToken");
      if (token === "" || textIn(xml, "IsTruncated") !== "true") return;
    }
    throw new ObjectStoreError("unavailable", `listing ${this.url} exceeded ${PAGES_MAX} pages`);
  }
}

function rangeHeaderOf(range: ObjectRange): Record<string, string> {
  if ("bytesMax" in range) return {};
  if ("last" in range) return { range: `bytes=-${range.last}` };
  return { range: `bytes=${range.start}-${range.start + range.length - 1}` };
}

function textOf({ bytes }: S3Response): string {
  return new TextDecoder().decode(bytes);
}
