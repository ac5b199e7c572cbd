/**
 * An `ObjectStore` for S3 and S3-compatible servers. `aws4fetch` signs the requests, and the AWS
 * SDK resolves the credentials. Only the bucket's worker thread loads this module, and only for an
 * `s3://` URL.
 *
 * @module
 */

export { S3Store } from "./store.ts";
