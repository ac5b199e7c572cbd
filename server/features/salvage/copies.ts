/**
 * Access to all copies of a sealed segment: its replicas, and what the backup has.
 *
 * @module
 */

import { bytes, list, struct, u64 } from "../../../world/mod.ts";
import { COMPLETE_TIMEOUT_MS, UnavailableError } from "../../common/mod.ts";
import { isOffloaded, type PartitionInfo, type SegmentInfo } from "../../metadata/mod.ts";
import {
  BoundedLog,
  decodeControl,
  type IntactRecords,
  logNameOf,
  type LogSource,
  NO_CONTROL,
  readIntact,
  replacementLogName,
  type SealedEnd,
  type SegmentTarget,
  targetOf,
} from "../../replication/mod.ts";
import {
  binary,
  defineService,
  type LocalEndpoint,
  type LocalEndpoints,
  rpc,
  serve,
} from "../../rpc/mod.ts";
import type { BackupCopy, SalvageBackup } from "../backup/feature.ts";
import type { NodeContext } from "../contract/mod.ts";
import type { SegmentCopy } from "./patched_log.ts";

/** A sealed segment and its partition. */
export interface Sealed {
  readonly partition: PartitionInfo;
  readonly segment: SegmentInfo;
}

/** What is known about a replica without reading it. */
export type ReplicaCondition = "complete" | "short" | "corrupt" | "missing";

/** The field of a control record that locates the producer table or the queue state. */
export type StateKind = "tableAt" | "queuesAt";

/** What a node fails to read with I/O errors: some sectors of a replica, or its whole disk. */
type ReadFault = "none" | "sectors" | "disk";

type ReplicaRequest = SegmentTarget & SealedEnd;

const COPIES_RPC = defineService("salvage", {
  condition: rpc<ReplicaRequest, ReplicaCondition>(),
  readFault: rpc<SegmentTarget, ReadFault>({ timeoutMs: COMPLETE_TIMEOUT_MS }),
  /** Fails if the last control record is unreadable. */
  hasState: rpc<ReplicaRequest & { kind: StateKind }, boolean>(),
  read: rpc<ReplicaRequest & { position: number }, IntactRecords>({
    response: binary(
      struct({ runs: list(struct({ position: u64, offset: u64, bytes })), next: u64 }),
    ),
    timeoutMs: COMPLETE_TIMEOUT_MS,
  }),
});

/** Dependencies of {@link Copies}. */
export type CopiesDeps =
  & Pick<NodeContext, "crc32c" | "isLive" | "metadata" | "nodeId" | "peers" | "segments" | "store">
  & { readonly backup: SalvageBackup | null };

/**
 * Reads local and remote replicas and the backup for a salvage, and serves the local replicas to
 * other nodes.
 */
export class Copies {
  readonly endpoints: LocalEndpoints<typeof COPIES_RPC>;
  readonly #deps: CopiesDeps;

  constructor(deps: CopiesDeps) {
    this.#deps = deps;
    const { crc32c, store } = this.#deps;
    this.endpoints = serve(COPIES_RPC, {
      condition: (request): ReplicaCondition => {
        const log = store.get(logNameOf(request));
        if (log === undefined) return "missing";
        return log.damage.length > 0
          ? "corrupt"
          : log.endPosition < request.length
          ? "short"
          : "complete";
      },
      readFault: async (target): Promise<ReadFault> => {
        if (await store.isDiskUnreadable()) return "disk";
        const log = store.get(logNameOf(target));
        for (const { firstPosition } of log?.damage ?? []) {
          if ((await log!.readCorrupt(firstPosition)).isUnreadable) return "sectors";
        }
        return "none";
      },
      hasState: (request) => hasState(store.get(logNameOf(request)), request),
      read: (request) => {
        // ⛔ While a repair replaces the replica, its records are in the replacement.
        const replacement = store.get(replacementLogName(request));
        const isReplaced = replacement?.endPosition === request.length &&
          replacement.damage.length === 0;
        return readIntact(isReplaced ? replacement : store.get(logNameOf(request)), {
          ...request,
          crc32c,
        });
      },
    });
  }

  /**
   * Returns the nodes that may have a replica of the segment. ⛔ A node that is down still counts,
   * until an operator declares it lost.
   */
  holdersOf({ replicas }: SegmentInfo): number[] {
    const { isLive, metadata: { state } } = this.#deps;
    return replicas.filter((id) =>
      state.nodes.has(id) && (isLive(id) || !state.declaredLost.has(id))
    );
  }

  /** Returns the condition of each holder's replica. Rejects if one doesn't respond. */
  conditionsOf(sealed: Sealed): Promise<ReplicaCondition[]> {
    const call = (node: number) => this.#call(node, this.endpoints.condition, requestOf(sealed));
    return Promise.all(this.holdersOf(sealed.segment).map(call));
  }

  /** Returns the holders, grouped by what they fail to read now. Rejects if one doesn't respond. */
  async readFaultsOf({ partition, segment }: Sealed): Promise<Record<ReadFault, number[]>> {
    const nodes: Record<ReadFault, number[]> = { none: [], sectors: [], disk: [] };
    for (const node of this.holdersOf(segment)) {
      const fault = await this.#call(
        node,
        this.endpoints.readFault,
        targetOf(partition.name, segment),
      );
      nodes[fault].push(node);
    }
    return nodes;
  }

  /** Whether the segment contains this kind of state. True if no copy can tell. */
  async mayHaveState(sealed: Sealed, kind: StateKind): Promise<boolean> {
    const { segment: known } = sealed;
    const request = { ...requestOf(sealed), kind };
    for (const node of this.holdersOf(known)) {
      const found = await this.#call(node, this.endpoints.hasState, request).catch(() => null);
      if (found !== null) return found;
    }
    const stored = this.#deps.segments.storedLogs?.(request, { known }) ?? undefined;
    return await hasState(stored, request).catch(() => true);
  }

  /**
   * Opens the replicas, followed by the backup.
   * @throws {UnavailableError} if this node lacks the segment's bucket.
   */
  open(sealed: Sealed): { copies: SegmentCopy[]; backup: BackupCopy | undefined } {
    const request = requestOf(sealed);
    const backup = this.#deps.backup?.open(sealed);
    if (backup === undefined && isOffloaded(sealed.segment)) {
      throw new UnavailableError(
        `segment ${request.segment} is offloaded: start all nodes with --bucket`,
      );
    }
    const copies = this.holdersOf(sealed.segment).map((node): SegmentCopy => (position) =>
      this.#call(node, this.endpoints.read, { ...request, position })
    );
    if (backup !== undefined) copies.push((position) => backup.read(position));
    return { copies, backup };
  }

  async #call<Request, Response>(
    node: number,
    { handler, method }: LocalEndpoint<Request, Response>,
    request: Request,
  ): Promise<Response> {
    const { nodeId, peers } = this.#deps;
    return await (node === nodeId ? handler(request) : method.call(peers, node, request));
  }
}

function requestOf({ partition, segment }: Sealed): ReplicaRequest {
  return {
    ...targetOf(partition.name, segment),
    baseOffset: segment.baseOffset,
    length: segment.length!,
  };
}

async function hasState(
  log: LogSource | undefined,
  { kind, length }: { kind: StateKind; length: number },
): Promise<boolean> {
  const last = await new BoundedLog(log, length).readLastControl();
  return (last === null ? NO_CONTROL : decodeControl(last))[kind] !== null;
}
