/**
 * Finds the stored bytes of a key from its decoded JSON, so that a user can look up a key as it is
 * displayed. The same JSON has different bytes under each version of the key's schema, so several
 * versions may have to be tried.
 *
 * @module
 */

import { getInt32, putInt32 } from "../../../../world/mod.ts";
import { InvalidSettingError, UnavailableError } from "../../../common/mod.ts";
import type { Content } from "../../../schemas/mod.ts";
import type { DecodedParts } from "./message_json.ts";
import { codecFor, scopeOf, type TopicCall } from "./schema_conversion.ts";

/** Maximum number of schema ids that are tried. Each costs a scan of the topic's keys. */
const SCHEMAS_MAX = 16;
/** Number of keys without a schema that end the search for ids. Plain numbers resemble many ids. */
const PLAIN_KEYS_MAX = 2;
/** The limits of the first messages, whose keys are decoded if no encoding is found. */
const COMPARED_KEYS_MAX = 100;
const COMPARED_BYTES_MAX = 256 * 1024;
/** The magic byte and the schema id. */
const HEAD_BYTES = 5;

/**
 * Returns the stored bytes of the message key that decodes to `json`. If the topic has no such key,
 * returns the likeliest encoding of `json` under the topic's key schemas. Returns `null` if no
 * schema fits, if there is no schema registry, or if the request lacks `decode=true`.
 */
export async function findShownKey(
  json: string,
  call: TopicCall & { query: { decode?: string | undefined } },
): Promise<Uint8Array | null> {
  if (call.query.decode !== "true" || call.deps.schemas === undefined || !isJson(json)) return null;
  const { broker: { tables }, params: { topic } } = call;
  const codec = await codecFor("read", call);
  const scope = scopeOf(call);
  const wanted = compact(json);
  let likeliest: Uint8Array | null = null;
  // A newer schema adds its defaults, so its key may be shown differently. That key is only the
  // second choice.
  let similar: Uint8Array | null = null;
  const maybeFind = async (key: Uint8Array | null) => {
    likeliest ??= key;
    const row = key && (await tables.newest(topic, key)).row;
    if (!row) return null;
    similar ??= key;
    return await keyShownAs(wanted, { call, messages: [row.message] });
  };
  // An outage of the registry matters only if a key has a schema.
  const latest = await maybeFind(await codec.encodeKey(json, scope).catch(nullIfUnfitOrDown));
  if (latest !== null) return latest;
  const { plain, samples } = await samplesOf(call);
  // Without a subject, a key of eight bytes isn't decoded, but others with its id are.
  for (const like of plain) {
    const key = await codec.encodeKey(json, { like, ...scope }).catch(nullIfUnfitOrDown);
    const row = key && (await tables.newest(topic, key)).row;
    if (row && await keyShownAs(wanted, { call, messages: [row.message] })) return key;
  }
  if (samples.length === 0) return likeliest;
  for (const like of samples.reverse()) {
    const key = await maybeFind(await codec.encodeKey(json, { like, ...scope }).catch(nullIfUnfit));
    if (key !== null) return key;
  }
  // JSON doesn't determine the bytes: it lacks a union's branch, and Protobuf's message type and
  // field order.
  const { rows } = await tables.page(topic, {
    search: new Uint8Array(0),
    after: null,
    count: COMPARED_KEYS_MAX,
    bytesMax: COMPARED_BYTES_MAX,
  });
  const messages = rows.map(({ message }) => message);
  return await keyShownAs(wanted, { call, messages }) ?? similar ?? likeliest;
}

async function keyShownAs(
  wanted: string,
  { call, messages }: { call: TopicCall; messages: readonly Content[] },
): Promise<Uint8Array | null> {
  const index = (await decodeKeys(messages, call)).findLastIndex(({ key }) =>
    key?.json !== undefined && compact(key.json) === wanted
  );
  return messages[index]?.key ?? null;
}

async function decodeKeys(messages: readonly Content[], call: TopicCall): Promise<DecodedParts[]> {
  const codec = await codecFor("read", call);
  return await codec.decode(
    messages.map(({ headers, key }) => ({ headers, key, value: null })),
    { signal: call.closed, ...scopeOf(call) },
  );
}

/** Removes the white space outside of strings. */
function compact(json: string): string {
  return json.replace(/("[^"\\]*(?:\\.[^"\\]*)*")|\s+/g, "$1");
}

/**
 * Samples the topic's keys to learn which schemas they use. It takes one key for each schema id
 * that keys begin with, and one key that begins otherwise, whose id may be in a header. Returns the
 * keys that could be decoded in `samples`, and the rest in `plain`.
 */
async function samplesOf(call: TopicCall): Promise<{ plain: Content[]; samples: Content[] }> {
  const { broker, params: { topic } } = call;
  const samples: Content[] = [];
  let after: Uint8Array | null = null;
  const plain: Content[] = [];
  for (let scans = 0; scans < SCHEMAS_MAX && plain.length < PLAIN_KEYS_MAX; scans++) {
    const { next, rows: [row] } = await broker.tables.page(topic, {
      search: new Uint8Array(0),
      after,
      count: 1,
      bytesMax: 1,
    });
    const key = row?.message.key;
    if (key) {
      const sample = { key, value: null, headers: row.message.headers };
      const [decoded] = await decodeKeys([sample], call);
      if (decoded!.key) samples.push(sample);
      else plain.push(sample);
    }
    if (next === null || next[0] !== 0) break;
    after = key && key.length >= HEAD_BYTES ? headAfter(key) : next;
  }
  return { plain, samples };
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

function nullIfUnfitOrDown(error: unknown): null {
  return error instanceof UnavailableError ? null : nullIfUnfit(error);
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
