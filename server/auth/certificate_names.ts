/**
 * Reads the names in a verified X.509 certificate (RFC 5280, section 4.1). Only a node with a
 * client CA loads this.
 *
 * @module
 */

import {
  type AsnType,
  BaseStringBlock,
  type Constructed,
  fromBER,
  type ObjectIdentifier,
} from "asn1js";
import type { CertificateField } from "../common/mod.ts";

const COMMON_NAME = "2.5.4.3";
const ALTERNATIVE_NAMES = "2.5.29.17";
/** Position of the subject in a `TBSCertificate` of version 3. */
const SUBJECT_INDEX = 5;
/** The first bytes of the extensions, and of a URI among the alternative names. */
const EXTENSIONS_TAG = 0xa3;
const URI_TAG = 0x86;
/** The attribute names of RFC 2253, section 2.3. */
const KEYWORDS: Readonly<Record<string, string>> = {
  [COMMON_NAME]: "CN",
  "2.5.4.6": "C",
  "2.5.4.7": "L",
  "2.5.4.8": "ST",
  "2.5.4.9": "STREET",
  "2.5.4.10": "O",
  "2.5.4.11": "OU",
  "0.9.2342.19200300.100.1.1": "UID",
  "0.9.2342.19200300.100.1.25": "DC",
};
/** The attributes that are less specific than a CN. */
const CONTAINERS = ["C", "DC", "O", "OU"];

/**
 * Returns all values of the field. The subject has the form of Java's `X500Principal.getName()`, as
 * in Kafka.
 */
export function namesIn(der: Uint8Array, field: CertificateField): string[] {
  const fields = partsOf(partsOf(fromBER(der).result)[0]);
  const subject = partsOf(fields[SUBJECT_INDEX]);
  if (field === "subject") {
    return [subject.map((rdn) => partsOf(rdn).map(attributeText).join("+")).reverse().join()];
  }
  if (field === "cn") return commonNamesOf(subject).map((value) => textOf(value) ?? "");
  const extensions = fields.filter(hasTag(EXTENSIONS_TAG)).flatMap(partsOf).flatMap(partsOf);
  return valuesOf(extensions, ALTERNATIVE_NAMES).flatMap((value) =>
    partsOf(fromBER(contentOf(value)).result)
  )
    .filter(hasTag(URI_TAG)).map((uri) => String.fromCharCode(...contentOf(uri)));
}

/**
 * Returns the common names (CNs) that may identify a certificate's holder. Of several CNs, it
 * normally returns only the last one in the encoded subject, which is the most specific. For
 * `CN=svc,CN=Users`, that is `svc`, because the text form reverses the encoded order.
 *
 * ⛔ Some CAs encode the subject in the opposite order, so that the last CN would be `Users` for all
 * their clients. If the subject is in that order, all CNs are returned.
 */
function commonNamesOf(subject: readonly AsnType[]): AsnType[] {
  const names = subject.map((rdn) => valuesOf(partsOf(rdn), COMMON_NAME));
  const last = names.findLastIndex(({ length }) => length > 0);
  const isReversed = subject.slice(last + 1).flatMap(partsOf).some((attribute) =>
    CONTAINERS.includes(KEYWORDS[oidOf(attribute)] ?? "")
  );
  return isReversed ? names.flat() : names[last] ?? [];
}

function attributeText(attribute: AsnType): string {
  const oid = oidOf(attribute);
  const value = partsOf(attribute)[1]!;
  const keyword = KEYWORDS[oid];
  const text = keyword && textOf(value);
  if (text === undefined) return `${keyword ?? oid}=#${value.valueBeforeDecodeView.toHex()}`;
  const escaped = text.replace(/[,=+<>#;"\\]|^ +| +$/g, (found) => found.replace(/./g, "\\$&"));
  return `${keyword}=${escaped}`;
}

/** Returns the values of the attributes or extensions with this identifier. */
function valuesOf(entries: readonly AsnType[], oid: string): AsnType[] {
  return entries.filter((entry) => oidOf(entry) === oid).map((entry) => partsOf(entry).at(-1)!);
}

function oidOf(entry: AsnType): string {
  return (partsOf(entry)[0] as ObjectIdentifier).getValue();
}

function textOf(value: AsnType): string | undefined {
  return value instanceof BaseStringBlock ? value.getValue() : undefined;
}

function partsOf(block: AsnType | undefined): AsnType[] {
  return block?.idBlock.isConstructed ? (block as Constructed).valueBlock.value : [];
}

function contentOf({ idBlock, lenBlock, valueBeforeDecodeView }: AsnType): Uint8Array {
  return valueBeforeDecodeView.subarray(idBlock.blockLength + lenBlock.blockLength);
}

function hasTag(tag: number): (block: AsnType) => boolean {
  return (block) => block.valueBeforeDecodeView[0] === tag;
}
