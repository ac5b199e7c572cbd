/**
 * S3, and servers that speak its protocol, as an `ObjectStore`. `aws4fetch` signs the requests, and AWS' own library finds
 * the credentials. Only the bucket's worker loads this folder, and only for an `s3://` URL.
 *
 * @module
 */

export { S3Store } from "./store.ts";
