/**
 * Creates certificates for tests, so that the repository contains no private keys.
 *
 * @module
 */

/** Paths of PEM files. */
export interface Certificates {
  /** The CA certificate. */
  authority: string;
  certificate: string;
  key: string;
}

const NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];

/** Creates a CA and a certificate for 127.0.0.1, with the commands from the security guide. */
export async function makeCertificates(folder: string, days = 2): Promise<Certificates> {
  const authority = `${folder}/ca.crt`;
  const ofAuthority = [
    "-subj",
    "/CN=Walrus tests",
    "-keyout",
    `${folder}/ca.key`,
    "-out",
    authority,
  ];
  await openssl("req", "-x509", ...NEW_KEY, "-days", `${days}`, ...ofAuthority);
  return renewCertificate(folder, days);
}

/** Writes a new key and certificate for 127.0.0.1, signed by the CA of {@link makeCertificates}. */
export async function renewCertificate(folder: string, days = 2): Promise<Certificates> {
  const authority = `${folder}/ca.crt`;
  const certificate = `${folder}/node.crt`;
  const key = `${folder}/node.key`;
  const ofNode = ["-subj", "/CN=node", "-keyout", key, "-out", certificate];
  const by = ["-CA", authority, "-CAkey", `${folder}/ca.key`];
  const names = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"];
  await openssl("req", "-x509", ...NEW_KEY, "-days", `${days}`, ...ofNode, ...by, ...names);
  return { authority, certificate, key };
}

/**
 * Creates a self-signed certificate for 127.0.0.1 with `CA:TRUE`, as `openssl req -x509` does by
 * default.
 */
export async function makeSelfSigned(path: string): Promise<Omit<Certificates, "authority">> {
  const certificate = `${path}.crt`;
  const key = `${path}.key`;
  const files = ["-subj", "/CN=store", "-keyout", key, "-out", certificate];
  await openssl(
    "req",
    "-x509",
    ...NEW_KEY,
    "-days",
    "2",
    ...files,
    "-addext",
    "subjectAltName=IP:127.0.0.1",
  );
  return { certificate, key };
}

/**
 * Creates a client's certificate, signed by `ISSUER.crt` and `ISSUER.key`. `subject` is like
 * `/O=Shop/CN=billing`.
 */
export async function makeClientCertificate(
  issuer: string,
  { days = 2, extension = "", subject }: { subject: string; days?: number; extension?: string },
): Promise<Omit<Certificates, "authority">> {
  const path = `${issuer}-${crypto.randomUUID()}`;
  const certificate = `${path}.crt`;
  const key = `${path}.key`;
  await Deno.writeTextFile(`${path}.ext`, `basicConstraints=CA:FALSE\n${extension}\n`);
  await openssl(
    "req",
    ...NEW_KEY,
    "-utf8",
    "-subj",
    subject,
    "-keyout",
    key,
    "-out",
    `${path}.csr`,
  );
  const by = ["-CA", `${issuer}.crt`, "-CAkey", `${issuer}.key`, "-days", `${days}`];
  await openssl(
    "x509",
    "-req",
    "-in",
    `${path}.csr`,
    ...by,
    "-extfile",
    `${path}.ext`,
    "-out",
    certificate,
  );
  return { certificate, key };
}

/** Runs `openssl`. Throws if it fails. */
export async function openssl(...args: string[]): Promise<void> {
  const { success, stderr } = await new Deno.Command("openssl", { args }).output();
  if (!success) throw new Error(`openssl ${args[0]}: ${new TextDecoder().decode(stderr)}`);
}
