/**
 * S3, and servers that speak its protocol, as an `ObjectStore`. `aws4fetch` signs the requests. Only the bucket's worker
 * loads this folder.
 *
 * @module
 */

export { S3Store } from "./store.ts";
