---------------------------- MODULE Transactions ----------------------------
(***************************************************************************)
(* The transactions of one transactional id: its producer, the             *)
(* coordinator, the partitions that it writes to, a group's committed      *)
(* offset, and read_committed consumers (docs/internals/transactions.md).  *)
(*                                                                         *)
(* This module builds on the result of Walrus.tla: a replicated log has a  *)
(* committed prefix, and a seal retains that prefix and possibly more.     *)
(*                                                                         *)
(* RPCs between nodes have no variable. Each one derives from a committed  *)
(* record, and may arrive at any later time, any number of times, or       *)
(* never. This covers everything that a former leader can send from its    *)
(* in-memory state.                                                        *)
(***************************************************************************)
EXTENDS Integers, Sequences, FiniteSets

CONSTANTS
  Partitions,           \* each transaction writes to all partitions, unless it aborts
  IsNewProtocol,        \* KIP-890: batches add their partition implicitly, and each EndTxn bumps the epoch
  LateRequests,         \* TRUE: a request may arrive after the producer has sent the next one
  HasGroup,             \* TRUE: transactions commit a group's offset
  SealsLoseCommitted,   \* TRUE: a seal of the coordinator's log may lose committed entries
  \* Bounds of the model. The product has no such limits.
  MaxTransactions,      \* number of transactions that the producer starts
  MaxBatches,           \* number of batches per transaction and partition
  MaxCoordinatorSeals,  \* number of failovers and rollovers of the coordinator
  MaxPartitionSeals,    \* total number of failovers, rollovers and rollbacks of the partitions
  MaxFences,            \* number of transaction timeouts and producer restarts
  Broken                \* the set of disabled rules; {} in a correct model

Rule(name) == name \notin Broken

VARIABLES
  \* The producer numbers its transactions x = 1, 2, ... The number that the coordinator assigns is called t.
  producer,     \* [x, epoch, request]: the request that the producer retries until it receives a response
  sent,         \* the producer's earlier requests, which may still arrive
  confirmed,    \* the transactions x whose commit was confirmed to the producer
  \* The coordinator's log. Each entry contains the complete state of the transactional id, and the group's offset.
  entries,
  commitIndex,  \* number of committed entries
  term,         \* number of the coordinator's open segment
  \* The partitions.
  log,          \* log[p]: the records of p, each with the producer state table after that record
  committed,    \* committed[p]: number of committed records
  table,        \* table[p]: the leader's in-memory producer state
  segment,      \* segment[p]: number of the open segment
  sealedLso,    \* sealedLso[p]: the last stable offset at the last seal; any node serves reads up to it locally
  \* The group member that is assigned the producer's input partition in a rebalance.
  successor,    \* [step, offset]
  faults        \* number of faults of each kind so far

client == <<producer, sent, confirmed>>
coordinator == <<entries, commitIndex, term>>
partitions == <<log, committed, table, segment, sealedLso>>
vars == <<client, coordinator, partitions, successor, faults>>

Last(s) == s[Len(s)]
Prefix(s, n) == SubSeq(s, 1, n)
Max(S) == CHOOSE m \in S : \A n \in S : n <= m
Count(kind) == faults' = [faults EXCEPT ![kind] = @ + 1]

\* open: the open transaction, or 0. first: the index of its first batch. ended: the newest transaction that has ended.
EmptyTable == [open |-> 0, first |-> 0, ended |-> 0, epoch |-> 0]

Init ==
  /\ producer = [x |-> 1, epoch |-> 0, request |-> "write"]
  /\ sent = {}
  /\ confirmed = {}
  \* x: the transaction whose request caused the entry. Only the producer's steps and the properties read it.
  /\ entries = <<[state |-> "empty", epoch |-> 0, t |-> 0, parts |-> {}, pending |-> 0, offset |-> 0, x |-> 0]>>
  /\ commitIndex = 1
  /\ term = 1
  /\ log = [p \in Partitions |-> <<>>]
  /\ committed = [p \in Partitions |-> 0]
  /\ table = [p \in Partitions |-> EmptyTable]
  /\ segment = [p \in Partitions |-> 1]
  /\ sealedLso = [p \in Partitions |-> 0]
  /\ successor = [step |-> "outside", offset |-> 0]
  /\ faults = [coordinator |-> 0, partition |-> 0, fence |-> 0]

-----------------------------------------------------------------------------
(* State derived from the logs.                                            *)

Id == entries[commitIndex]
Durable == {entries[i] : i \in 1..commitIndex}
IsDecision(e) == e.state \in {"commit", "abort"}
Requests(request) == {r \in sent \cup {producer} : r.request = request}

TableAt(p, n) == IF n = 0 THEN EmptyTable ELSE log[p][n].table
Positions(p, x, n) == {i \in DOMAIN log[p] : log[p][i].kind = "batch" /\ log[p][i].x = x /\ log[p][i].n = n}
IsAcknowledged(p, x) == \A n \in 1..MaxBatches : \E i \in Positions(p, x, n) : i <= committed[p]

\* T4. Only a committed record proves that the node that reports "done" is still the leader.
IsDone(p, t) == IF Rule("DoneIsCommitted") THEN TableAt(p, committed[p]).ended >= t ELSE table[p].open # t

\* T6.
IsIdle == \/ Id.state = "empty"
          \/ IsDecision(Id) /\ (Rule("NextWaitsForDone") => \A p \in Id.parts : IsDone(p, Id.t))

-----------------------------------------------------------------------------
(* The coordinator.                                                        *)

\* T2. The coordinator appends nothing while the outcome of an earlier entry for the id is unknown.
AppendEntries(new) ==
  /\ IF Rule("WaitsForUnknownOutcome") THEN commitIndex = Len(entries) ELSE Len(entries) <= commitIndex + 1
  /\ entries' = entries \o new
  /\ UNCHANGED <<commitIndex, term, client, partitions, successor>>

NextNumber == IF Rule("NumberHasSegment") THEN Max({10 * term, Id.t}) + 1 ELSE Id.t + 1

\* The open transaction, or a new one.
Ongoing(r) == IF Id.state = "ongoing" THEN [Id EXCEPT !.x = r.x]
              ELSE [Id EXCEPT !.state = "ongoing", !.t = NextNumber, !.parts = {}, !.x = r.x]
MayAdd(r) == r.epoch = Id.epoch /\ (Id.state = "ongoing" \/ IsIdle)

\* AddPartitionsToTxn. In the new protocol, the partition leader sends it for a batch (a join).
AddPartition(p) == \E r \in Requests("write") :
  /\ MayAdd(r) /\ p \notin Ongoing(r).parts
  /\ AppendEntries(<<[Ongoing(r) EXCEPT !.parts = @ \cup {p}]>>)
  /\ UNCHANGED faults

\* TxnOffsetCommit. After a rebalance, the member's generation is rejected.
AddOffset == \E r \in Requests("write") :
  /\ HasGroup /\ successor.step = "outside"
  /\ MayAdd(r) /\ Id.pending = 0
  /\ AppendEntries(<<[Ongoing(r) EXCEPT !.pending = r.x]>>)
  /\ UNCHANGED faults

\* T8. The decision and the group's offset are one atomic append.
Decide(state, epoch, x) ==
  LET parts == IF Id.state = "ongoing" THEN Id.parts ELSE {}
      t == IF Id.state = "ongoing" THEN Id.t ELSE NextNumber
      decision == [Id EXCEPT !.state = state, !.epoch = epoch, !.t = t, !.parts = parts, !.pending = 0, !.x = x]
      withOffset == [decision EXCEPT !.offset = IF state = "commit" /\ Id.pending > 0 THEN Id.pending ELSE @]
  IN AppendEntries(IF Rule("OffsetsWithDecision") THEN <<withOffset>> ELSE <<decision, withOffset>>)

\* In the new protocol, an abort needs no open transaction, because the producer cannot tell whether a batch arrived.
EndTxn == \E r \in Requests("commit") \cup Requests("abort") :
  /\ r.epoch = Id.epoch
  /\ Id.state = "ongoing" \/ (IsNewProtocol /\ r.request = "abort" /\ IsIdle)
  /\ Decide(r.request, IF IsNewProtocol THEN Id.epoch + 1 ELSE Id.epoch, r.x)
  /\ UNCHANGED faults

TimeOut ==
  /\ faults.fence < MaxFences /\ Count("fence")
  /\ Id.state = "ongoing" /\ Decide("abort", Id.epoch + 1, 0)

\* InitProducerId aborts the previous instance's open transaction. The retry of the request receives the next epoch.
InitProducer ==
  /\ producer.request = "init" /\ ~(Id.state = "empty" /\ Id.x = producer.x)
  /\ \/ Id.state = "ongoing" /\ Decide("abort", Id.epoch + 1, 0)
     \/ IsIdle /\ AppendEntries(<<[Id EXCEPT !.state = "empty", !.epoch = @ + 1, !.parts = {}, !.x = producer.x]>>)
  /\ UNCHANGED faults

CommitEntry ==
  /\ commitIndex < Len(entries) /\ commitIndex' = commitIndex + 1
  /\ UNCHANGED <<entries, term, client, partitions, successor, faults>>

SealCoordinator == \E retained \in (IF SealsLoseCommitted THEN 1 ELSE commitIndex)..Len(entries) :
  /\ faults.coordinator < MaxCoordinatorSeals /\ Count("coordinator")
  /\ entries' = Prefix(entries, retained) /\ commitIndex' = retained /\ term' = term + 1
  /\ UNCHANGED <<client, partitions, successor>>

-----------------------------------------------------------------------------
(* A partition's leader.                                                   *)

Record(p, kind, after) == [kind |-> kind, segment |-> segment[p], table |-> after, x |-> 0, n |-> 0, first |-> 0]

AppendRecords(p, new) ==
  /\ log' = [log EXCEPT ![p] = @ \o new]
  /\ table' = [table EXCEPT ![p] = Last(new).table]
  /\ UNCHANGED <<committed, segment, sealedLso, client, coordinator, successor, faults>>

\* The responses that a join with this epoch may receive, including stale ones.
Joins(p, epoch) == {e.t : e \in {e \in Durable : e.state = "ongoing" /\ e.epoch = epoch /\ p \in e.parts}}

\* In the old protocol, the producer sends batches only after the response to AddPartitionsToTxn.
IsSent(p, r) == IsNewProtocol \/ \E e \in Durable : e.state = "ongoing" /\ e.x = r.x /\ p \in e.parts

\* Sequence numbers preserve the order for a known producer, but an unknown producer may start at any sequence number.
\* T11. When a join fails, the later batches from the same connection must therefore fail too.
IsNext(p, r, n) ==
  /\ \A later \in n..MaxBatches : Positions(p, r.x, later) = {}
  /\ \/ n = 1 \/ Positions(p, r.x, n - 1) # {}
     \/ ~Rule("FailedJoinFailsLaterBatches") /\ log[p] = <<>>

AppendBatch(p) == \E r \in Requests("write"), n \in 1..MaxBatches :
  LET now == table[p]
      batch(after) == [Record(p, "batch", after) EXCEPT !.x = r.x, !.n = n]
  IN /\ IsSent(p, r) /\ IsNext(p, r, n) /\ r.epoch >= now.epoch
     \* The new protocol responds to EndTxn before the markers are written. A batch of the next epoch must wait.
     /\ \/ /\ now.open # 0 /\ (Rule("SameEpochContinues") => r.epoch = now.epoch)
           /\ AppendRecords(p, <<batch(now)>>)
        \/ \E t \in Joins(p, r.epoch) :
             LET after == [now EXCEPT !.open = t, !.first = Len(log[p]) + 1, !.epoch = r.epoch]
             IN /\ now.open = 0
                /\ Rule("OnlyNewerOpens") => t > now.ended  \* T5
                /\ AppendRecords(p, IF Rule("BeginWithBatch") THEN <<batch(after)>>  \* S2
                                    ELSE <<batch(now), Record(p, "begins", after)>>)

\* Appends "T ended", with a marker if T is open in this partition. T3: it applies only to the specified transaction.
AppendEnd(p) == \E e \in Durable :
  LET now == table[p]
      isOpen == IF Rule("MarkerChecksTransaction") THEN now.open = e.t ELSE now.open # 0 /\ e.epoch >= now.epoch
      after == [now EXCEPT !.ended = Max({@, e.t})]
      closed == [after EXCEPT !.open = 0, !.first = 0, !.epoch = e.epoch]
  IN /\ IsDecision(e) /\ p \in e.parts
     /\ now.ended < e.t \/ (isOpen /\ ~Rule("MarkerChecksTransaction"))
     /\ AppendRecords(p, IF isOpen THEN <<[Record(p, e.state, closed) EXCEPT !.first = now.first]>>
                         ELSE <<Record(p, "ended", after)>>)

CommitRecord(p) ==
  /\ committed[p] < Len(log[p]) /\ committed' = [committed EXCEPT ![p] = @ + 1]
  /\ UNCHANGED <<log, table, segment, sealedLso, client, coordinator, successor, faults>>

\* The last record that read_committed consumers may read, given a producer state and a log of n records.
LsoOf(producerState, n) == IF producerState.open = 0 \/ producerState.first > n THEN n ELSE producerState.first - 1

\* A failover, or a rollover if all records are retained.
SealPartition(p) == \E retained \in committed[p]..Len(log[p]) :
  /\ faults.partition < MaxPartitionSeals /\ Count("partition")
  /\ log' = [log EXCEPT ![p] = Prefix(@, retained)]
  /\ committed' = [committed EXCEPT ![p] = retained]
  /\ segment' = [segment EXCEPT ![p] = @ + 1]
  /\ table' = [table EXCEPT ![p] = CASE ~Rule("StateFromSealedLog") -> @       \* S1
                                     [] ~Rule("TableIsRetained") -> EmptyTable     \* S3
                                     [] OTHER -> TableAt(p, retained)]
  \* S4. `length` is the length of the replica that reports the first unstable offset.
  /\ \E length \in (IF Rule("LsoFromCompleteReplica") THEN retained ELSE 0)..retained :
       sealedLso' = [sealedLso EXCEPT ![p] = LsoOf(TableAt(p, length), retained)]
  /\ UNCHANGED <<client, coordinator, successor>>

\* S5. A full disk: the log rolls back its uncommitted records, and the leader does not change.
RollBack(p) ==
  /\ faults.partition < MaxPartitionSeals /\ Count("partition")
  /\ committed[p] < Len(log[p])
  /\ log' = [log EXCEPT ![p] = Prefix(@, committed[p])]
  /\ table' = [table EXCEPT ![p] = IF Rule("StateIsReloaded") THEN TableAt(p, committed[p]) ELSE @]
  /\ UNCHANGED <<committed, segment, sealedLso, client, coordinator, successor>>

\* S6. Evicts a producer from a full table. The code evicts producers without an open transaction after an hour at the
\* earliest, when no join is in flight. The model has no clock, so it never evicts those.
EvictProducer(p) ==
  /\ ~Rule("OpenIsNeverEvicted") /\ table[p].open # 0
  /\ table' = [table EXCEPT ![p] = EmptyTable]
  /\ UNCHANGED <<log, committed, segment, sealedLso, client, coordinator, successor, faults>>

-----------------------------------------------------------------------------
(* The producer, and the group's next member.                              *)

\* In both protocols, requests from a replaced producer instance may still arrive.
SendNext(next) ==
  /\ producer' = next
  /\ sent' = IF LateRequests \/ next.request = "init" THEN sent \cup {producer} ELSE sent
  /\ UNCHANGED <<coordinator, partitions, successor>>

RequestEndTxn == \E request \in {"commit", "abort"} :
  /\ producer.request = "write" /\ producer.x <= MaxTransactions
  /\ request = "commit" => /\ \A p \in Partitions : IsAcknowledged(p, producer.x)
                           /\ HasGroup => \E e \in Durable : e.pending = producer.x
  /\ SendNext([producer EXCEPT !.request = request])
  /\ UNCHANGED <<confirmed, faults>>

\* The producer aborts after its commit request has timed out. The request that is decided first takes effect.
AbortAfterTimeout ==
  /\ producer.request = "commit" /\ LateRequests
  /\ SendNext([producer EXCEPT !.request = "abort"])
  /\ UNCHANGED <<confirmed, faults>>

\* T1. The coordinator responds only after the entry is committed.
HandleEndTxnResponse == \E e \in (IF Rule("DecisionIsCommittedFirst") THEN Durable ELSE {Last(entries)}) :
  /\ IsDecision(e) /\ e.x = producer.x /\ e.state = producer.request
  /\ confirmed' = IF e.state = "commit" THEN confirmed \cup {e.x} ELSE confirmed
  /\ SendNext([x |-> e.x + 1, epoch |-> e.epoch, request |-> IF e.x < MaxTransactions THEN "write" ELSE "nothing"])
  /\ UNCHANGED faults

Restart ==
  /\ faults.fence < MaxFences /\ Count("fence")
  /\ producer.x < MaxTransactions
  /\ SendNext([x |-> producer.x + 1, epoch |-> -1, request |-> "init"])
  /\ UNCHANGED confirmed

HandleInitResponse == \E e \in Durable :
  /\ producer.request = "init" /\ e.state = "empty" /\ e.x = producer.x
  /\ producer' = [producer EXCEPT !.epoch = e.epoch, !.request = "write"]
  /\ UNCHANGED <<sent, confirmed, coordinator, partitions, successor, faults>>

\* T9. An offset is pending from its append until the decision is committed.
IsPending == IF Rule("PendingFromAppend") THEN \E i \in commitIndex..Len(entries) : entries[i].pending > 0
             ELSE Id.pending > 0

\* A rebalance, followed by OffsetFetch with require_stable. T9: it checks for pending offsets before it reads.
Rebalance ==
  LET check(step) == ~IsPending /\ successor' = [successor EXCEPT !.step = step]
      read(step) == successor' = [step |-> step, offset |-> Id.offset]
  IN /\ HasGroup
     /\ \/ successor.step = "outside" /\ successor' = [successor EXCEPT !.step = "joined"]
        \/ successor.step = "joined" /\ IF Rule("PendingIsCheckedFirst") THEN check("fetching") ELSE read("fetching")
        \/ successor.step = "fetching" /\ IF Rule("PendingIsCheckedFirst") THEN read("reading") ELSE check("reading")
     /\ UNCHANGED <<client, coordinator, partitions, faults>>

Next ==
  \/ AddOffset \/ EndTxn \/ TimeOut \/ InitProducer \/ CommitEntry \/ SealCoordinator
  \/ RequestEndTxn \/ AbortAfterTimeout \/ HandleEndTxnResponse \/ Restart \/ HandleInitResponse \/ Rebalance
  \/ \E p \in Partitions :
       \/ AddPartition(p) \/ AppendBatch(p) \/ AppendEnd(p) \/ CommitRecord(p)
       \/ SealPartition(p) \/ RollBack(p) \/ EvictProducer(p)

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* read_committed consumers.                                               *)

\* T7. The last stable offset and the high watermark derive from the same record.
LeaderLso(p) == LsoOf(IF Rule("LsoIsCommitted") THEN TableAt(p, committed[p]) ELSE table[p], committed[p])
LastStableOffset(p) == Max({LeaderLso(p), sealedLso[p]})

\* T10. The abort marker of a batch may be in a later segment.
IsAborted(p, i) == \E j \in (i + 1)..committed[p] :
  /\ log[p][j].kind = "abort" /\ log[p][j].first <= i
  /\ Rule("AbortsOfLaterSegments") \/ log[p][j].segment = log[p][i].segment

Readable(p) == {i \in 1..LastStableOffset(p) : log[p][i].kind = "batch" /\ ~IsAborted(p, i)}

-----------------------------------------------------------------------------
(* Properties.                                                             *)

Commits == {e.x : e \in {e \in Durable : e.state = "commit"}}

DecidedOnce == \A d, e \in Durable : IsDecision(d) /\ IsDecision(e) /\ d.t = e.t => d.state = e.state

ConfirmedIsCommitted == confirmed \subseteq Commits

\* Consumers never read a batch of an open or aborted transaction.
OnlyCommittedIsRead == \A p \in Partitions : \A i \in Readable(p) : log[p][i].x \in Commits

\* Each batch of a committed transaction is in its partition exactly once, and is not filtered as aborted.
CommittedIsComplete == \A x \in Commits, p \in Partitions, n \in 1..MaxBatches :
  /\ Cardinality(Positions(p, x, n)) = 1
  /\ \A i \in Positions(p, x, n) : i <= committed[p] /\ ~IsAborted(p, i)

\* No transaction hangs: the coordinator tracks each one that is open in a partition, which will accept its marker.
NoHangingTransaction == \A p \in Partitions : \A producerState \in {table[p], TableAt(p, Len(log[p]))} :
  producerState.open # 0 => /\ Id.t = producerState.open /\ p \in Id.parts
                            /\ table[p].ended < producerState.open

OffsetsCommitAtomically == HasGroup => Id.offset = Max(Commits \cup {0})

\* The group's next member never reprocesses input that a transaction has committed or will commit.
NoReprocessing == successor.step = "reading" => successor.offset = Id.offset

BatchesAreOrdered == \A p \in Partitions, x \in 1..MaxTransactions, n \in 2..MaxBatches :
  Positions(p, x, n) # {} => Positions(p, x, n - 1) # {}

LsoIsMonotonic == [][\A p \in Partitions : LastStableOffset(p)' >= LastStableOffset(p)]_vars

\* Even after data loss, a new transaction's number is higher than any in a partition.
NumbersAreMonotonic ==
  [][Len(entries') > Len(entries) /\ Last(entries').t # Id.t =>
       \A p \in Partitions : Last(entries').t > Max({table[p].open, table[p].ended})]_vars
=============================================================================
