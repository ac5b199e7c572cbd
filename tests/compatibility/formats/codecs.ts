/**
 * Collects the binary codecs: each top-level `Field`, each table of fields, each RPC, and the
 * hand-written pairs of an encoder and a decoder.
 *
 * @module
 */

import { decodeMessage, encodeMessage } from "../../../raft/message_codec.ts";
import { decodeQueues, encodeQueues } from "../../../server/features/queues/queue_record.ts";
import {
  type Command,
  decodeCommand,
  encodeCommand,
  formatOfCommand,
  METADATA_FORMAT_MIN,
} from "../../../server/metadata/command.ts";
import { decodeSnapshot, encodeSnapshot } from "../../../server/metadata/snapshot.ts";
import { ProducerTable } from "../../../server/replication/segment/producer_table.ts";
import { type Codec, json, jsonWithBigints, RAW } from "../../../server/rpc/codecs.ts";
import { decodeRejection, encodeRejection } from "../../../server/rpc/handshake.ts";
import { Method, OneWayMethod } from "../../../server/rpc/service.ts";
import {
  decodeCatalogRecord,
  encodeCatalogRecord,
} from "../../../storage/layout/catalog_record.ts";
import { decodeLog, encodeLog } from "../../../storage/layout/checkpoint.ts";
import { ByteReader, decodeField, encodeField, type Field } from "../../../world/mod.ts";
import type { SampledCodec } from "./samples.ts";
import { constantsOf, formatSources } from "./sources.ts";
import { written } from "./vectors.ts";

/** The formats of this build at one metadata version. */
export interface Declarations {
  codecs: Record<string, SampledCodec>;
  /** The id of each RPC, and the encodings of its request and response. */
  methods: Record<string, { id: number; isOneWay: boolean; request: string; response: string }>;
  /** The entries of each table of fields, in the order of their tags. */
  tables: Record<string, string[]>;
}

/** The table of metadata commands. */
export const COMMANDS = "server/metadata/command.ts COMMANDS";
const RAFT_MESSAGES = "raft/message_codec.ts FIELDS";
const DECLARES_FORMAT = /\b(defineService|struct|Field|oneOf|orNull)[<(]/;
const TIME = { nowMs: 0, dateMs: 0 };

/** Returns the formats that this build uses at a metadata version. */
export async function declarationsAt(format: number): Promise<Declarations> {
  const found: Declarations = { codecs: handWritten(format), methods: {}, tables: {} };
  const { codecs, tables } = found;
  for (const [path, text] of formatSources()) {
    if (!DECLARES_FORMAT.test(text)) continue;
    for (const [constant, value] of Object.entries(await constantsOf(path, text))) {
      const name = `${path} ${constant}`;
      if (isField(value)) codecs[name] = codecOf(value);
      for (const [key, member] of Object.entries(value ?? {})) {
        if (member instanceof Method) addMethod(found, member);
        if (!isField(member)) continue;
        (tables[name] ??= []).push(key);
        codecs[`${name}.${key}`] = codecOf(member);
      }
    }
  }
  // These two are sampled with their headers.
  tables[COMMANDS] = tables[COMMANDS]!.filter((kind) =>
    formatOfCommand(kind as Command["kind"]) <= Math.max(format, METADATA_FORMAT_MIN)
  );
  for (const [tag, kind] of tables[COMMANDS].entries()) {
    codecs[`${COMMANDS}.${kind}`] = typed({
      prefix: [format, tag],
      decode: decodeCommand,
      encode: (command) => encodeCommand(command, format),
    });
  }
  for (const [at, type] of tables[RAFT_MESSAGES]!.entries()) {
    codecs[`Raft ${type}`] = { prefix: [1, at + 1], decode: decodeMessage, encode: encodeMessage };
  }
  return found;
}

function isField(value: unknown): value is Field<unknown> {
  return ["read", "write"].every((name) => typeof Object(value)[name] === "function");
}

/** Returns the codec of a field. */
export function codecOf(field: Field<unknown>): SampledCodec {
  return {
    decode: (bytes) => decodeField(field, bytes),
    encode: (value) => encodeField(field, value),
  };
}

function addMethod({ codecs, methods }: Declarations, method: Method<unknown, unknown>): void {
  const encodingOf = (side: "request" | "response") => {
    // Samples are too small for a `LargeBody`.
    const codec = method[side] as Codec<unknown>;
    const generic = Object.entries({ raw: RAW, json: json(), jsonWithBigints: jsonWithBigints() })
      .find(([, { encode }]) => `${encode}` === `${codec.encode}`);
    if (generic === undefined) codecs[`RPC ${method.name} ${side}`] = codec;
    return generic?.[0] ?? "binary";
  };
  methods[method.name] = {
    id: method.id,
    isOneWay: method instanceof OneWayMethod,
    request: encodingOf("request"),
    response: encodingOf("response"),
  };
}

function typed<T>(codec: SampledCodec<T>): SampledCodec {
  return codec;
}

function handWritten(format: number): Record<string, SampledCodec> {
  return {
    "catalog record": typed({
      decode: decodeCatalogRecord,
      encode: (record) => written((out) => encodeCatalogRecord(out, record)),
    }),
    "checkpoint log": typed({
      decode: decodeLog,
      encode: (log) => written((out) => encodeLog(out, log)),
    }),
    "handshake rejection": { decode: decodeRejection, encode: encodeRejection },
    "metadata snapshot": typed({
      prefix: [format],
      decode: decodeSnapshot,
      encode: encodeSnapshot,
      view: ({ partitions }) =>
        [...partitions.values()].map(({ topic: _, ...partition }) => partition),
    }),
    "producer table": typed({
      decode: (bytes) => ProducerTable.read(new ByteReader(bytes), 0),
      encode: (table) => written((out) => table.write(out, 0)),
      view: (table) => table.describe(0),
    }),
    "queue state": typed({
      prefix: [1],
      decode: (bytes) => decodeQueues(bytes, TIME),
      encode: (queues) => encodeQueues(queues, TIME),
    }),
  };
}
