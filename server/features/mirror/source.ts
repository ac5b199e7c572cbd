/**
 * The cluster that a mirror reads. `protocols/kafka/client/` implements it. ⛔ MR5: it has no call
 * that writes.
 *
 * @module
 */

/** How to reach a source. It contains no secret, because it is stored in metadata. */
export interface SourceAddress {
  /** `host:port` of one or more brokers, separated by commas. */
  readonly bootstrap: string;
  /**
   * Absolute path of a Kafka client's properties file on each node, or "". It is read for each new
   * connection.
   */
  readonly configFile: string;
  /** ⛔ A broker of another cluster is refused. "" accepts any. */
  readonly clusterId: string;
}

/** Creates a client. It connects at its first call. */
export type OpenSource = (address: SourceAddress) => Source;

/** A topic in the source's metadata. */
export interface SourceTopic {
  readonly name: string;
  /** "" before Kafka 2.8. */
  readonly id: string;
  readonly isInternal: boolean;
  /**
   * Kafka's name of the error, such as `TOPIC_AUTHORIZATION_FAILED`. The other `error` fields in
   * this file use the same names.
   */
  readonly error: string | null;
  /** By index. -1 means that there is no leader, or that the source has no epochs. */
  readonly partitions: readonly { readonly leader: number; readonly leaderEpoch: number }[];
}

/** A partition, as of one metadata response. */
export interface SourcePartition {
  readonly topic: string;
  readonly topicId: string;
  readonly index: number;
  readonly leader: number;
  /** The source rejects a request unless this is its current epoch. */
  readonly leaderEpoch: number;
}

/** A result for one item of a request. If a broker can't be reached, `error` is a sentence. */
export type OrError<Result> = (Result & { readonly error: null }) | { readonly error: string };

/** A `read_committed` fetch from one broker. */
export interface SourceFetch {
  /** They have the same leader, which fills the response in this order. */
  readonly partitions: readonly { readonly source: SourcePartition; readonly offset: number }[];
  readonly maxBytes: number;
  readonly partitionMaxBytes: number;
  readonly waitMs: number;
  /**
   * Returns the buffer for a response of this size. If it throws, the fetch fails with that error.
   */
  readonly allocate: (lengthBytes: number) => Promise<Uint8Array>;
}

/** One partition of a fetch response. Offsets are safe integers, or -1 if unknown. */
export interface SourceRecords {
  readonly logStartOffset: number;
  readonly lastStableOffset: number;
  readonly highWatermark: number;
  readonly aborted: readonly { readonly producerId: bigint; readonly firstOffset: number }[];
  /** Unvalidated batches, in the allocated buffer. */
  readonly records: Uint8Array;
}

/** A group of the source. */
export interface SourceGroup {
  readonly name: string;
  /** Such as `consumer`, `connect` or `share`. "" for a group that only has offsets. */
  readonly protocolType: string;
  /** Such as `Stable` or `Empty`. "" before Kafka 2.6. */
  readonly state: string;
}

/** A committed offset. */
export interface SourceCommit {
  readonly topic: string;
  readonly index: number;
  readonly offset: number;
  readonly metadata: string;
}

/** An ACL, with the codes of Kafka's protocol. */
export interface SourceAcl {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly patternType: number;
  readonly principal: string;
  readonly host: string;
  readonly operation: number;
  readonly permissionType: number;
}

/**
 * A client of the source. Every call has a timeout, and calls may overlap. Results are in the order
 * of the arguments. A call throws `UnavailableError` if the source can't be reached, or
 * `RejectedError` if an operator must act.
 */
export interface Source {
  /** Describes these topics, or all that the user may see. It creates none. */
  metadata(topics: readonly string[] | null): Promise<{ clusterId: string; topics: SourceTopic[] }>;
  /**
   * Returns the effective settings of topics. `explicit` names those that are not Kafka's built-in
   * default.
   */
  settings(
    topics: readonly string[],
  ): Promise<OrError<{ values: Record<string, string>; explicit: string[] }>[]>;
  offsets(
    partitions: readonly SourcePartition[],
    which: "logStartOffset" | "lastStableOffset" | "highWatermark",
  ): Promise<OrError<{ offset: number }>[]>;
  /**
   * For each partition, returns the source's newest leader epoch that is at most `epoch`, and the
   * offset at which it ends (KIP-320). Both are -1 if the source doesn't know.
   */
  epochEnds(
    partitions: readonly { readonly source: SourcePartition; readonly epoch: number }[],
  ): Promise<OrError<{ epoch: number; endOffset: number }>[]>;
  /** Only one fetch per broker may be in flight. It delays no other call. */
  fetch(request: SourceFetch): Promise<OrError<SourceRecords>[]>;
  /** Returns the bytes on the leaders' disks, or `null` where the source doesn't tell. */
  sizes(partitions: readonly SourcePartition[]): Promise<(number | null)[]>;
  /** Lists the groups that the user may describe. It throws unless all brokers respond. */
  groups(): Promise<SourceGroup[]>;
  /** Returns which groups {@link groups} lists. */
  groupVisibility(): Promise<"all" | "unlessDenied" | "some">;
  /**
   * Returns the topics that the members of a listed group consume, or `null` if that is unknown, as
   * in a rebalance.
   */
  consumedTopics(group: string): Promise<string[] | null>;
  /**
   * Returns all committed offsets of groups. `isStable` is false if an open transaction has newer
   * ones, which are omitted.
   */
  commits(
    groups: readonly string[],
  ): Promise<OrError<{ commits: SourceCommit[]; isStable: boolean }>[]>;
  /** Returns all ACLs, or `null` if the source has no authorizer. */
  acls(): Promise<SourceAcl[] | null>;
  /** Fails the pending calls, and all later ones. */
  close(): void;
}
