/**
 * Finds the bytes of a key from the JSON that is shown for it. They depend on the version of the key's schema.
 *
 * @module
 */

import { getInt32, putInt32 } from "../../../world/mod.ts";
import { InvalidSettingError, UnavailableError } from "../../common/mod.ts";
import type { Content } from "../../schemas/mod.ts";
import { codecFor, type TopicCall } from "./registry.ts";

/** Maximum number of schema ids that are tried. Each costs a scan of the topic's keys. */
const SCHEMAS_MAX = 16;
/** The magic byte and the schema id. */
const HEAD_BYTES = 5;

/**
 * Returns the key that is shown as `json`, or the one that a producer would write for it now. Returns `null` if the
 * request doesn't decode, or no schema fits.
 */
export async function findShownKey(
  json: string,
  call: TopicCall & { query: { decode?: string | undefined } },
): Promise<Uint8Array | null> {
  if (call.query.decode !== "true" || call.deps.schemas === undefined || !isJson(json)) return null;
  const { broker: { tables }, params: { topic } } = call;
  const codec = await codecFor("read", call);
  const hasValue = async (key: Uint8Array) => (await tables.newest(topic, key)).row !== null;
  // An outage of the registry matters only if a key has a schema.
  let likeliest = await codec.encodeKey(json, { topic }).catch((error) =>
    error instanceof UnavailableError ? null : nullIfUnfit(error)
  );
  if (likeliest !== null && await hasValue(likeliest)) return likeliest;
  for (const like of (await samplesOf(call)).reverse()) {
    const key = await codec.encodeKey(json, { like, topic }).catch(nullIfUnfit);
    if (key !== null && await hasValue(key)) return key;
    likeliest ??= key;
  }
  return likeliest;
}

/** Returns a message for each schema id, and one whose key begins with none. Keys are sorted, and so are their ids. */
async function samplesOf({ broker, params: { topic } }: TopicCall): Promise<Content[]> {
  const samples: Content[] = [];
  let after: Uint8Array | null = null;
  for (let scans = 0; scans < SCHEMAS_MAX; scans++) {
    const { next, rows: [row] } = await broker.tables.page(topic, {
      search: new Uint8Array(0),
      after,
      count: 1,
      bytesMax: 1,
    });
    const key = row?.message.key;
    if (key) samples.push({ key, value: null, headers: row.message.headers });
    if (next === null || next[0] !== 0) break;
    after = key && key.length >= HEAD_BYTES ? headAfter(key) : next;
  }
  return samples;
}

/** Returns the beginning of the keys with the next schema id. */
function headAfter(key: Uint8Array): Uint8Array {
  const id = getInt32(key, 1) + 1;
  if (id <= 0 || id >= 2 ** 31) return Uint8Array.of(1);
  const head = new Uint8Array(HEAD_BYTES);
  putInt32(head, 1, id);
  return head;
}

function nullIfUnfit(error: unknown): null {
  if (error instanceof InvalidSettingError) return null;
  throw error;
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
