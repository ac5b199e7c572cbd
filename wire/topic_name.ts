/**
 * Topic name validation, and a cache that interns names so that their bytes aren't decoded for
 * every request.
 *
 * @module
 */

/** Maximum length of a topic name. All allowed characters are ASCII. */
export const TOPIC_NAME_BYTES_MAX = 255;
/** The naming rule, for error messages. */
export const TOPIC_NAME_RULE =
  `a topic name is 1 to ${TOPIC_NAME_BYTES_MAX} letters, digits, ".", "_" or "-"`;

const TOPIC_NAME_PATTERN = new RegExp(`^[A-Za-z0-9._-]{1,${TOPIC_NAME_BYTES_MAX}}$`);

/** Returns whether `text` is a valid topic name. */
export function isTopicName(text: string): boolean {
  return TOPIC_NAME_PATTERN.test(text);
}

/** Maximum number of digits in a partition number. */
const PARTITION_DIGITS_MAX = 5;
const PARTITION_PATTERN = new RegExp(`^(0|[1-9]\\d{0,${PARTITION_DIGITS_MAX - 1}})$`);
const SLASH = 0x2f;
const ZERO = 0x30;
const NINE = 0x39;

/**
 * Splits `logs/3` into topic and partition. For `logs`, the partition is `null`. Returns `null` if
 * it is invalid.
 */
export function splitPartition(text: string): { topic: string; partition: number | null } | null {
  const slash = text.indexOf("/");
  const topic = slash < 0 ? text : text.slice(0, slash);
  const number = slash < 0 ? null : text.slice(slash + 1);
  if (!isTopicName(topic) || !(number === null || PARTITION_PATTERN.test(number))) return null;
  return { topic, partition: number === null ? null : Number(number) };
}

/**
 * Returns the end of a partition suffix such as `/3` that starts at `at`, or `at` if there is none.
 */
export function partitionEnd(bytes: Uint8Array, at: number, end: number): number {
  if (at >= end || bytes[at] !== SLASH) return at;
  let numberEnd = at + 1;
  while (numberEnd < end && bytes[numberEnd]! >= ZERO && bytes[numberEnd]! <= NINE) numberEnd++;
  const digits = numberEnd - at - 1;
  const isNumber = digits === 1 ||
    (digits > 1 && digits <= PARTITION_DIGITS_MAX && bytes[at + 1] !== ZERO);
  return isNumber ? numberEnd : at;
}

/** Returns whether the byte is allowed in a topic name. */
export function isTopicByte(byte: number): boolean {
  return (byte >= 0x61 && byte <= 0x7a) || (byte >= 0x2d && byte <= 0x39 && byte !== 0x2f) ||
    (byte >= 0x41 && byte <= 0x5a) || byte === 0x5f;
}

/** Maximum number of cached names. The cache is cleared when it is full. */
const INTERNED_NAMES_MAX = 16 * 1024;

/**
 * Interns topic names. All connections share one instance, because any of them may use any topic.
 * Usually a name equals the previous one, and then nothing is allocated or decoded.
 */
export class TopicNames {
  readonly #byHash = new Map<number, string>();
  #last = "";

  get size(): number {
    return this.#byHash.size;
  }

  /** Returns the name in `bytes[start, end)`, which must be valid (`parseRequest` checks it). */
  intern(bytes: Uint8Array, start: number, end: number): string {
    if (!equals(this.#last, bytes, start, end)) this.#last = this.#find(bytes, start, end);
    return this.#last;
  }

  #find(bytes: Uint8Array, start: number, end: number): string {
    const hash = hashOf(bytes, start, end);
    const cached = this.#byHash.get(hash);
    if (cached !== undefined && equals(cached, bytes, start, end)) return cached;
    const found = String.fromCharCode(...bytes.subarray(start, end));
    if (this.#byHash.size >= INTERNED_NAMES_MAX) this.#byHash.clear();
    this.#byHash.set(hash, found);
    return found;
  }
}

function equals(name: string, bytes: Uint8Array, start: number, end: number): boolean {
  if (name.length !== end - start) return false;
  for (let i = name.length - 1; i >= 0; i--) {
    if (name.charCodeAt(i) !== bytes[start + i]) return false;
  }
  return true;
}

/**
 * FNV-1a, which suits short names and needs no state. The result has 30 bits, so V8 stores it as a
 * small integer.
 */
function hashOf(bytes: Uint8Array, start: number, end: number): number {
  let hash = 0x811c9dc5;
  for (let i = start; i < end; i++) hash = Math.imul(hash ^ bytes[i]!, 0x01000193);
  return hash >>> 2;
}
