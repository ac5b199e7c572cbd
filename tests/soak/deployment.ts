/**
 * The configuration that the soak tests share: a small memory budget, TLS, a cluster password and a
 * bucket.
 *
 * @module
 */

import type { Access } from "../../cli/common/mod.ts";
import { makeCertificates } from "../cluster/certificates.ts";

/** The password of the cluster and of all users. */
export const PASSWORD = "a password for the soak";
/** The memory budget of each node. */
export const MEMORY_MIB = 512;
/** Long enough that no node warns about the expiry. */
export const CERTIFICATE_DAYS = 90;

/** The files and settings of one cluster. */
export interface Deployment {
  readonly folder: string;
  readonly access: Access;
  /** The path of the CA certificate. */
  readonly authority: string;
  /** The URL of the bucket. */
  readonly bucket: string;
  readonly environment: Record<string, string>;
}

/** Creates the certificates, the password file and the bucket in `folder`. */
export async function prepareDeployment(folder: string): Promise<Deployment> {
  await Deno.mkdir(`${folder}/bucket`, { recursive: true });
  await Deno.writeTextFile(`${folder}/password`, PASSWORD, { mode: 0o600 });
  const { authority, certificate, key } = await makeCertificates(folder, CERTIFICATE_DAYS);
  const bucket = `file://${folder}/bucket`;
  const access = { password: PASSWORD, tls: { authority: await Deno.readTextFile(authority) } };
  const environment = {
    WALRUS_MEMORY: `${MEMORY_MIB}MiB`,
    WALRUS_BUCKET: bucket,
    WALRUS_CLUSTER_PASSWORD_FILE: `${folder}/password`,
    WALRUS_TLS_CA: authority,
    WALRUS_TLS_CERT: certificate,
    WALRUS_TLS_KEY: key,
  };
  return { folder, access, authority, bucket, environment };
}
