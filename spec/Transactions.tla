---------------------------- MODULE Transactions ----------------------------
(***************************************************************************)
(* The transactions of one transactional id: its producer, the coordinator,*)
(* the partitions that it writes to, a group's position, and readers of    *)
(* committed messages (DESIGN.md, "Transactions in TLA+").                 *)
(*                                                                         *)
(* Walrus.tla shows that a replicated log is a sequence with a committed   *)
(* prefix, and that a seal keeps this prefix and any part of the rest.     *)
(* This module begins there.                                               *)
(*                                                                         *)
(* Messages between nodes are no variable. Each follows from a committed   *)
(* record, and may arrive at any time after that, any number of times, or  *)
(* never. This includes all that a former leader can say from its memory.  *)
(***************************************************************************)
EXTENDS Integers, Sequences, FiniteSets

CONSTANTS
  Partitions,           \* each transaction writes to all of them, unless it is aborted
  IsNewProtocol,        \* KIP-890: batches join by themselves, and each end raises the epoch
  LateRequests,         \* may a request arrive after its producer has gone on to the next one?
  HasGroup,             \* do transactions commit a group's position?
  SealsLoseCommitted,   \* may a seal of the coordinator's log lose committed entries (D3)?
  \* Limits of the model, not of the product.
  MaxTransactions,      \* that the producer begins
  MaxBatches,           \* of one transaction for one partition
  MaxCoordinatorSeals,  \* failovers and rollovers of the coordinator
  MaxPartitionSeals,    \* the same for all partitions together, and appends that a log takes back
  MaxFences,            \* timeouts, and restarts of the producer
  Broken                \* the rules that are switched off. {} in a correct model

Rule(name) == name \notin Broken

VARIABLES
  \* The producer counts its own transactions: 1, 2, ... Here such a number is called x. The cluster's number is t.
  producer,   \* [x, epoch, wants]: the request that it repeats until it has an answer
  sent,       \* its earlier requests that may still arrive
  told,       \* the x of which it has heard that they are committed
  \* The coordinator. Each entry has all that is known of the id, and the group's position.
  entries,
  settled,    \* how many of them are committed
  term,       \* number of its segment
  \* The partitions.
  log,        \* log[p]: its records. Each has the table of the producer as it is behind that record
  committed,  \* committed[p]: how many of them are committed
  table,      \* table[p]: what the leader has in memory
  segment,    \* segment[p]: number of the open segment
  sealedEnd,  \* sealedEnd[p]: the stable end by the last seal, up to which every node serves readers by itself
  \* The group's next member, which gets the producer's input at a rebalance.
  successor,  \* [step, position]
  faults      \* how many of each kind have happened

client == <<producer, sent, told>>
coordinator == <<entries, settled, term>>
partitions == <<log, committed, table, segment, sealedEnd>>
vars == <<client, coordinator, partitions, successor, faults>>

Last(s) == s[Len(s)]
Prefix(s, n) == SubSeq(s, 1, n)
Max(S) == CHOOSE m \in S : \A n \in S : n <= m
Count(kind) == faults' = [faults EXCEPT ![kind] = @ + 1]

\* open: the open transaction, or 0. first: the index of its first batch. ended: the newest one that has ended here.
EmptyTable == [open |-> 0, first |-> 0, ended |-> 0, epoch |-> 0]

Init ==
  /\ producer = [x |-> 1, epoch |-> 0, wants |-> "write"]
  /\ sent = {}
  /\ told = {}
  \* x: whose request has caused the entry. Only the producer's steps and the properties read it.
  /\ entries = <<[state |-> "empty", epoch |-> 0, t |-> 0, parts |-> {}, pending |-> 0, position |-> 0, x |-> 0]>>
  /\ settled = 1
  /\ term = 1
  /\ log = [p \in Partitions |-> <<>>]
  /\ committed = [p \in Partitions |-> 0]
  /\ table = [p \in Partitions |-> EmptyTable]
  /\ segment = [p \in Partitions |-> 1]
  /\ sealedEnd = [p \in Partitions |-> 0]
  /\ successor = [step |-> "outside", position |-> 0]
  /\ faults = [coordinator |-> 0, partition |-> 0, fence |-> 0]

-----------------------------------------------------------------------------
(* What follows from the logs.                                             *)

Id == entries[settled]
Durable == {entries[i] : i \in 1..settled}
IsDecision(e) == e.state \in {"commit", "abort"}
Requests(wants) == {r \in sent \cup {producer} : r.wants = wants}

TableAt(p, n) == IF n = 0 THEN EmptyTable ELSE log[p][n].table
Places(p, x, n) == {i \in DOMAIN log[p] : log[p][i].kind = "batch" /\ log[p][i].x = x /\ log[p][i].n = n}
IsAcknowledged(p, x) == \A n \in 1..MaxBatches : \E i \in Places(p, x, n) : i <= committed[p]

\* T4. Only a committed record proves that the leader who says "done" still leads.
IsDone(p, t) == IF Rule("DoneIsCommitted") THEN TableAt(p, committed[p]).ended >= t ELSE table[p].open # t

\* T6.
IsIdle == \/ Id.state = "empty"
          \/ IsDecision(Id) /\ (Rule("NextWaitsForDone") => \A p \in Id.parts : IsDone(p, Id.t))

-----------------------------------------------------------------------------
(* The coordinator.                                                        *)

\* T2. It decides nothing while an entry of the id may still be committed.
AppendEntries(new) ==
  /\ IF Rule("WaitsForUnknownOutcome") THEN settled = Len(entries) ELSE Len(entries) <= settled + 1
  /\ entries' = entries \o new
  /\ UNCHANGED <<settled, term, client, partitions, successor>>

NextNumber == IF Rule("NumberHasSegment") THEN Max({10 * term, Id.t}) + 1 ELSE Id.t + 1

\* The open transaction, or a new one.
Ongoing(r) == IF Id.state = "ongoing" THEN [Id EXCEPT !.x = r.x]
              ELSE [Id EXCEPT !.state = "ongoing", !.t = NextNumber, !.parts = {}, !.x = r.x]
MayAdd(r) == r.epoch = Id.epoch /\ (Id.state = "ongoing" \/ IsIdle)

\* AddPartitionsToTxn, or the join of a batch in the new protocol.
AddPartition(p) == \E r \in Requests("write") :
  /\ MayAdd(r) /\ p \notin Ongoing(r).parts
  /\ AppendEntries(<<[Ongoing(r) EXCEPT !.parts = @ \cup {p}]>>)
  /\ UNCHANGED faults

\* TxnOffsetCommit. After a rebalance the member's generation is refused.
AddOffset == \E r \in Requests("write") :
  /\ HasGroup /\ successor.step = "outside"
  /\ MayAdd(r) /\ Id.pending = 0
  /\ AppendEntries(<<[Ongoing(r) EXCEPT !.pending = r.x]>>)
  /\ UNCHANGED faults

\* T8. The decision and the group's position are one append.
Decide(state, epoch, x) ==
  LET parts == IF Id.state = "ongoing" THEN Id.parts ELSE {}
      t == IF Id.state = "ongoing" THEN Id.t ELSE NextNumber
      decision == [Id EXCEPT !.state = state, !.epoch = epoch, !.t = t, !.parts = parts, !.pending = 0, !.x = x]
      moved == [decision EXCEPT !.position = IF state = "commit" /\ Id.pending > 0 THEN Id.pending ELSE @]
  IN AppendEntries(IF Rule("OffsetsWithDecision") THEN <<moved>> ELSE <<decision, moved>>)

\* In the new protocol an abort needs no transaction: the producer can't know whether a batch has arrived.
EndTxn == \E r \in Requests("commit") \cup Requests("abort") :
  /\ r.epoch = Id.epoch
  /\ Id.state = "ongoing" \/ (IsNewProtocol /\ r.wants = "abort" /\ IsIdle)
  /\ Decide(r.wants, IF IsNewProtocol THEN Id.epoch + 1 ELSE Id.epoch, r.x)
  /\ UNCHANGED faults

TimeOut ==
  /\ faults.fence < MaxFences /\ Count("fence")
  /\ Id.state = "ongoing" /\ Decide("abort", Id.epoch + 1, 0)

\* InitProducerId aborts what the last process has left open. Its repetition gets the next epoch.
InitProducer ==
  /\ producer.wants = "init" /\ ~(Id.state = "empty" /\ Id.x = producer.x)
  /\ \/ Id.state = "ongoing" /\ Decide("abort", Id.epoch + 1, 0)
     \/ IsIdle /\ AppendEntries(<<[Id EXCEPT !.state = "empty", !.epoch = @ + 1, !.parts = {}, !.x = producer.x]>>)
  /\ UNCHANGED faults

CommitEntry ==
  /\ settled < Len(entries) /\ settled' = settled + 1
  /\ UNCHANGED <<entries, term, client, partitions, successor, faults>>

SealCoordinator == \E kept \in (IF SealsLoseCommitted THEN 1 ELSE settled)..Len(entries) :
  /\ faults.coordinator < MaxCoordinatorSeals /\ Count("coordinator")
  /\ entries' = Prefix(entries, kept) /\ settled' = kept /\ term' = term + 1
  /\ UNCHANGED <<client, partitions, successor>>

-----------------------------------------------------------------------------
(* A partition's leader.                                                   *)

Record(p, kind, after) == [kind |-> kind, segment |-> segment[p], table |-> after, x |-> 0, n |-> 0, first |-> 0]

AppendRecords(p, new) ==
  /\ log' = [log EXCEPT ![p] = @ \o new]
  /\ table' = [table EXCEPT ![p] = Last(new).table]
  /\ UNCHANGED <<committed, segment, sealedEnd, client, coordinator, successor, faults>>

\* The answers that a join with this epoch may get, however old they are.
Joins(p, epoch) == {e.t : e \in {e \in Durable : e.state = "ongoing" /\ e.epoch = epoch /\ p \in e.parts}}

\* In the old protocol the producer sends batches when AddPartitionsToTxn is answered.
IsSent(p, r) == IsNewProtocol \/ \E e \in Durable : e.state = "ongoing" /\ e.x = r.x /\ p \in e.parts

\* A known producer's sequence numbers keep the order, but an unknown one may begin anywhere.
\* T11. So when a join fails, the batches that its connection has sent behind it are given up, too.
IsNext(p, r, n) ==
  /\ \A later \in n..MaxBatches : Places(p, r.x, later) = {}
  /\ \/ n = 1 \/ Places(p, r.x, n - 1) # {}
     \/ ~Rule("FailedJoinGivesUpTheRest") /\ log[p] = <<>>

AppendBatch(p) == \E r \in Requests("write"), n \in 1..MaxBatches :
  LET now == table[p]
      batch(after) == [Record(p, "batch", after) EXCEPT !.x = r.x, !.n = n]
  IN /\ IsSent(p, r) /\ IsNext(p, r, n) /\ r.epoch >= now.epoch
     \* The new protocol answers EndTxn before the markers are written. The next epoch's batch must wait for them.
     /\ \/ /\ now.open # 0 /\ (Rule("SameEpochContinues") => r.epoch = now.epoch)
           /\ AppendRecords(p, <<batch(now)>>)
        \/ \E t \in Joins(p, r.epoch) :
             LET after == [now EXCEPT !.open = t, !.first = Len(log[p]) + 1, !.epoch = r.epoch]
             IN /\ now.open = 0
                /\ Rule("OnlyNewerOpens") => t > now.ended  \* T5
                /\ AppendRecords(p, IF Rule("BeginWithBatch") THEN <<batch(after)>>  \* S2
                                    ELSE <<batch(now), Record(p, "begins", after)>>)

\* "T ended", with a marker if T is open here. T3: an end is for the transaction that it names.
AppendEnd(p) == \E e \in Durable :
  LET now == table[p]
      isOpen == IF Rule("EndsNameTheirTransaction") THEN now.open = e.t ELSE now.open # 0 /\ e.epoch >= now.epoch
      after == [now EXCEPT !.ended = Max({@, e.t})]
      closed == [after EXCEPT !.open = 0, !.first = 0, !.epoch = e.epoch]
  IN /\ IsDecision(e) /\ p \in e.parts
     /\ now.ended < e.t \/ (isOpen /\ ~Rule("EndsNameTheirTransaction"))
     /\ AppendRecords(p, IF isOpen THEN <<[Record(p, e.state, closed) EXCEPT !.first = now.first]>>
                         ELSE <<Record(p, "ended", after)>>)

CommitRecord(p) ==
  /\ committed[p] < Len(log[p]) /\ committed' = [committed EXCEPT ![p] = @ + 1]
  /\ UNCHANGED <<log, table, segment, sealedEnd, client, coordinator, successor, faults>>

\* The last record that readers of committed messages get, if the log has n records and this table.
StableBy(known, n) == IF known.open = 0 \/ known.first > n THEN n ELSE known.first - 1

\* A failover, or a rollover if everything is kept.
SealPartition(p) == \E kept \in committed[p]..Len(log[p]) :
  /\ faults.partition < MaxPartitionSeals /\ Count("partition")
  /\ log' = [log EXCEPT ![p] = Prefix(@, kept)]
  /\ committed' = [committed EXCEPT ![p] = kept]
  /\ segment' = [segment EXCEPT ![p] = @ + 1]
  /\ table' = [table EXCEPT ![p] = CASE ~Rule("StateFromSealedLog") -> @       \* S1
                                     [] ~Rule("TableIsKept") -> EmptyTable     \* S3
                                     [] OTHER -> TableAt(p, kept)]
  \* S4. The length of the replica that says what is undecided.
  /\ \E length \in (IF Rule("UndecidedFromFullReplica") THEN kept ELSE 0)..kept :
       sealedEnd' = [sealedEnd EXCEPT ![p] = StableBy(TableAt(p, length), kept)]
  /\ UNCHANGED <<client, coordinator, successor>>

\* S5. A full disk: the log takes back what isn't committed, and its leader stays.
TakeBack(p) ==
  /\ faults.partition < MaxPartitionSeals /\ Count("partition")
  /\ committed[p] < Len(log[p])
  /\ log' = [log EXCEPT ![p] = Prefix(@, committed[p])]
  /\ table' = [table EXCEPT ![p] = IF Rule("StateIsReadAnew") THEN TableAt(p, committed[p]) ELSE @]
  /\ UNCHANGED <<committed, segment, sealedEnd, client, coordinator, successor>>

\* S6. The table has too many producers. Those without an open transaction go after an hour at the earliest, when no
\* join is on its way any more. The model has no clock, so it leaves them.
Forget(p) ==
  /\ ~Rule("OpenIsNeverForgotten") /\ table[p].open # 0
  /\ table' = [table EXCEPT ![p] = EmptyTable]
  /\ UNCHANGED <<log, committed, segment, sealedEnd, client, coordinator, successor, faults>>

-----------------------------------------------------------------------------
(* The producer, and the group's next member.                              *)

\* The requests of a process that was replaced may arrive in either protocol.
GoOn(next) ==
  /\ producer' = next
  /\ sent' = IF LateRequests \/ next.wants = "init" THEN sent \cup {producer} ELSE sent
  /\ UNCHANGED <<coordinator, partitions, successor>>

AskToEnd == \E wants \in {"commit", "abort"} :
  /\ producer.wants = "write" /\ producer.x <= MaxTransactions
  /\ wants = "commit" => /\ \A p \in Partitions : IsAcknowledged(p, producer.x)
                         /\ HasGroup => \E e \in Durable : e.pending = producer.x
  /\ GoOn([producer EXCEPT !.wants = wants])
  /\ UNCHANGED <<told, faults>>

\* A commit that has no answer in time is followed by an abort. Whichever is decided counts.
GiveUpCommit ==
  /\ producer.wants = "commit" /\ LateRequests
  /\ GoOn([producer EXCEPT !.wants = "abort"])
  /\ UNCHANGED <<told, faults>>

\* T1. Only committed entries are answered.
HearEnd == \E e \in (IF Rule("DecisionIsCommittedFirst") THEN Durable ELSE {Last(entries)}) :
  /\ IsDecision(e) /\ e.x = producer.x /\ e.state = producer.wants
  /\ told' = IF e.state = "commit" THEN told \cup {e.x} ELSE told
  /\ GoOn([x |-> e.x + 1, epoch |-> e.epoch, wants |-> IF e.x < MaxTransactions THEN "write" ELSE "nothing"])
  /\ UNCHANGED faults

Restart ==
  /\ faults.fence < MaxFences /\ Count("fence")
  /\ producer.x < MaxTransactions
  /\ GoOn([x |-> producer.x + 1, epoch |-> -1, wants |-> "init"])
  /\ UNCHANGED told

HearEpoch == \E e \in Durable :
  /\ producer.wants = "init" /\ e.state = "empty" /\ e.x = producer.x
  /\ producer' = [producer EXCEPT !.epoch = e.epoch, !.wants = "write"]
  /\ UNCHANGED <<sent, told, coordinator, partitions, successor, faults>>

\* T9. An offset is pending from its append until the decision is committed.
IsPending == IF Rule("PendingFromTheAppend") THEN \E i \in settled..Len(entries) : entries[i].pending > 0
             ELSE Id.pending > 0

\* A rebalance, and then OffsetFetch with require_stable. T9: it looks for pending offsets first, and reads then.
TakeOver ==
  LET look(step) == ~IsPending /\ successor' = [successor EXCEPT !.step = step]
      read(step) == successor' = [step |-> step, position |-> Id.position]
  IN /\ HasGroup
     /\ \/ successor.step = "outside" /\ successor' = [successor EXCEPT !.step = "joined"]
        \/ successor.step = "joined" /\ IF Rule("PendingIsAskedFirst") THEN look("asking") ELSE read("asking")
        \/ successor.step = "asking" /\ IF Rule("PendingIsAskedFirst") THEN read("reading") ELSE look("reading")
     /\ UNCHANGED <<client, coordinator, partitions, faults>>

Next ==
  \/ AddOffset \/ EndTxn \/ TimeOut \/ InitProducer \/ CommitEntry \/ SealCoordinator
  \/ AskToEnd \/ GiveUpCommit \/ HearEnd \/ Restart \/ HearEpoch \/ TakeOver
  \/ \E p \in Partitions :
       \/ AddPartition(p) \/ AppendBatch(p) \/ AppendEnd(p) \/ CommitRecord(p)
       \/ SealPartition(p) \/ TakeBack(p) \/ Forget(p)

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* Readers of committed messages.                                          *)

\* T7. The stable end and the committed end belong to the same record.
LeadersEnd(p) == StableBy(IF Rule("StableEndIsCommitted") THEN TableAt(p, committed[p]) ELSE table[p], committed[p])
StableEnd(p) == Max({LeadersEnd(p), sealedEnd[p]})

\* T10. The record that aborts a batch may be in a later segment.
IsAborted(p, i) == \E j \in (i + 1)..committed[p] :
  /\ log[p][j].kind = "abort" /\ log[p][j].first <= i
  /\ Rule("AbortsOfLaterSegments") \/ log[p][j].segment = log[p][i].segment

Readable(p) == {i \in 1..StableEnd(p) : log[p][i].kind = "batch" /\ ~IsAborted(p, i)}

-----------------------------------------------------------------------------
(* What must hold.                                                         *)

Commits == {e.x : e \in {e \in Durable : e.state = "commit"}}

DecidedOnce == \A d, e \in Durable : IsDecision(d) /\ IsDecision(e) /\ d.t = e.t => d.state = e.state

ToldIsCommitted == told \subseteq Commits

\* Nothing that is undecided or aborted is read.
OnlyCommittedIsRead == \A p \in Partitions : \A i \in Readable(p) : log[p][i].x \in Commits

\* Each batch of a committed transaction is in its partition exactly once, and no abort hides it.
CommittedIsWhole == \A x \in Commits, p \in Partitions, n \in 1..MaxBatches :
  /\ Cardinality(Places(p, x, n)) = 1
  /\ \A i \in Places(p, x, n) : i <= committed[p] /\ ~IsAborted(p, i)

\* What is open in a partition, the coordinator still knows and will end, and the partition will accept that end.
NothingHangs == \A p \in Partitions : \A known \in {table[p], TableAt(p, Len(log[p]))} :
  known.open # 0 => /\ Id.t = known.open /\ p \in Id.parts
                    /\ table[p].ended < known.open

OffsetsGoWithMessages == HasGroup => Id.position = Max(Commits \cup {0})

\* The group's next member does nothing again that a transaction has done, or will have done.
NothingIsDoneTwice == successor.step = "reading" => successor.position = Id.position

BatchesKeepTheirOrder == \A p \in Partitions, x \in 1..MaxTransactions, n \in 2..MaxBatches :
  Places(p, x, n) # {} => Places(p, x, n - 1) # {}

StableEndNeverGoesBack == [][\A p \in Partitions : StableEnd(p)' >= StableEnd(p)]_vars

\* Also after a loss, a new transaction has a number that no partition has seen.
NumbersOnlyGrow ==
  [][Len(entries') > Len(entries) /\ Last(entries').t # Id.t =>
       \A p \in Partitions : Last(entries').t > Max({table[p].open, table[p].ended})]_vars
=============================================================================
