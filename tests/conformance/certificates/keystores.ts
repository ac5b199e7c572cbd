/**
 * Creates the clients' keystores as `NAME.p12`. Go reads no PKCS #12, so `NAME.pem` has the same
 * contents.
 *
 * @module
 */

import { runProgram } from "../../processes.ts";
import { makeClientCertificate, makeSelfSigned, openssl } from "../../cluster/certificates.ts";

const PASSWORD = "sesame";
const [LONG_O, LONG_OU, LONG_CN] = [..."ouc"].map((letter) => letter.repeat(64));
/** The subjects in OpenSSL's syntax, by keystore. */
const SUBJECTS = {
  plain: "/C=DE/ST=Bayern/L=Hof/street=Weg 1/O=Shop Ltd/OU=b/OU=a/CN=billing",
  commas: "/O=Shop, Inc./CN=Doe, Jane",
  accents: "/O=Müller & Söhne/L=東京 𠮷/OU=e\u0301/CN=Zoé",
  signs: "/O=#1 a#b/OU=a=b/CN=c\\+\\+",
  quotes: '/O="Shop" <it\'s>;/CN=a\\\\b:*',
  spaces: "/O=  a  b  /CN= c ",
  multivalued: "/O=Shop+C=DE/CN=billing+UID=7+OU=sales",
  email: "/CN=billing/emailAddress=billing@shop.test",
  serial: "/serialNumber=0042/title=Gérant/CN=billing",
  domain: "/DC=test/DC=shop/UID=billing",
  // This principal has 255 bytes, which is the maximum on Walrus. Kafka accepts more.
  long: `/O=${LONG_O}/OU=${LONG_OU}/CN=${LONG_CN}/emailAddress=eee@shop.test`,
};
const KEYTOOL_SUBJECT =
  'CN=Zo\\C3\\A9+UID=7, EMAILADDRESS=zoe@shop.test, O="Shop, Inc.", DC=shop, C=FR';

/** The keystores that get ACLs. There are also `admin` and `stranger`. */
export const KEYSTORES = [...Object.keys(SUBJECTS), "keytool", "intermediate"];

/** Creates a CA and all keystores. Returns the path of the CA's certificate. */
export async function makeKeystores(folder: string): Promise<string> {
  const root = `${folder}/clients`;
  const authority = await makeSelfSigned(root);
  const pack = (name: string, { certificate, key }: typeof authority, flags: string[] = []) => {
    const files = ["-in", certificate, "-inkey", key, "-out", `${folder}/${name}.p12`, ...flags];
    return openssl("pkcs12", "-export", "-name", "mykey", "-passout", `pass:${PASSWORD}`, ...files);
  };
  const subjects = { ...SUBJECTS, admin: "/CN=admin", stranger: "/CN=billing" };
  for (const [name, subject] of Object.entries(subjects)) {
    await pack(name, await makeClientCertificate(root, { subject }));
  }

  const extension = "basicConstraints=critical,CA:TRUE";
  const { certificate } = await makeClientCertificate(root, { subject: "/CN=Team CA", extension });
  const leaf = await makeClientCertificate(certificate.replace(/\.crt$/, ""), { subject: "/CN=a" });
  await pack("intermediate", leaf, ["-certfile", certificate]);

  await pack("clients", authority);
  const keytool = (name: string, ...args: string[]) =>
    runProgram("keytool", [...args, "-keystore", `${folder}/${name}.p12`, "-storepass", PASSWORD]);
  const request = `${folder}/keytool.csr`;
  const reply = `${folder}/keytool.crt`;
  await keytool("keytool", "-genkeypair", "-keyalg", "RSA", "-dname", KEYTOOL_SUBJECT);
  await keytool("keytool", "-certreq", "-file", request);
  await keytool("clients", "-gencert", "-rfc", "-infile", request, "-outfile", reply);
  await Deno.writeFile(reply, await Deno.readFile(authority.certificate), { append: true });
  await keytool("keytool", "-importcert", "-noprompt", "-file", reply);

  for (const name of [...KEYSTORES, "stranger"]) {
    const files = ["-in", `${folder}/${name}.p12`, "-out", `${folder}/${name}.pem`];
    await openssl("pkcs12", "-nodes", "-passin", `pass:${PASSWORD}`, ...files);
  }
  return authority.certificate;
}
