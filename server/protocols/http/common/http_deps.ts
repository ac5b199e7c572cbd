/**
 * What the node provides to the HTTP API.
 *
 * @module
 */

import type { Crc32c } from "../../../../storage/mod.ts";
import type { Broker } from "../../../broker/mod.ts";
import type { ConsoleFiles, IssuerConfig } from "../../../common/mod.ts";
import type { DecompressionBudget } from "../../../records/mod.ts";
import type { NodeNames } from "./request_guard.ts";
import type { SchemaCodec } from "../../../schemas/mod.ts";

/** Dependencies of HTTP sessions. */
export interface HttpDeps {
  readonly crc32c: Crc32c;
  /** Maximum size of a request with messages, in bytes. */
  readonly maxFrameBytes: number;
  /** Whether the connections are encrypted. */
  readonly isEncrypted: boolean;
  readonly decompression: DecompressionBudget;
  /** Loads the web console's files. `null` if there is no console. */
  readonly loadConsole: (() => Promise<ConsoleFiles>) | null;
  /** Returns the node's reports without authorization, for health checks and public metrics. */
  readonly reports: () => Pick<Broker, "metrics" | "notReadyReason">;
  /** Whether `/metrics` is served without authentication. */
  readonly hasPublicMetrics: boolean;
  /** The origins whose pages may call the API. Default: none. */
  readonly allowedOrigins?: readonly string[] | undefined;
  readonly names: () => NodeNames;
  /** Loads the codec. Absent without a schema registry. */
  readonly schemas?: (() => Promise<SchemaCodec>) | undefined;
  /** Whether client certificates are logins. Default: false. */
  readonly hasClientCa?: boolean;
  /** The token issuers. Default: none. */
  readonly issuers?: readonly IssuerConfig[];
}
