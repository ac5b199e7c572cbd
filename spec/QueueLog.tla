------------------------------ MODULE QueueLog ------------------------------
(***************************************************************************)
(* How the state of a partition's queues is stored (record_chain.ts).      *)
(* Queue.tla assumes that each record yields the whole state, and that a   *)
(* list in use stays readable. This model checks both for snapshots,       *)
(* change records, refused appends, rollovers, failovers and compaction.   *)
(*                                                                         *)
(* The state is a value for each key, and the segment of one list. Each    *)
(* name in Broken switches one rule off.                                   *)
(***************************************************************************)
EXTENDS Naturals, Sequences

CONSTANTS Keys, MaxWrites, MaxSegment, Broken

Keeps(rule) == rule \notin Broken
Empty == [k \in Keys |-> FALSE]

VARIABLES
  log,        \* records; `whole` is history: the state from which one was made
  committed,  \* length of the committed prefix
  segment,    \* the open segment
  compacted,  \* the segments up to this one have lost their control records
  memory,     \* the leader's state
  list,       \* the segment of its list; 0: not written yet
  image,      \* the state that the leader encoded last
  last,       \* the id of that record; 0: this leader has encoded none
  writes      \* records that were encoded

vars == <<log, committed, segment, compacted, memory, list, image, last, writes>>

Init ==
  /\ log = <<>> /\ committed = 0 /\ segment = 1 /\ compacted = 0
  /\ memory = Empty /\ list = 0 /\ image = Empty /\ last = 0 /\ writes = 0

(* What a leader reads, if the record at this index is the last one.       *)
RECURSIVE Load(_)
Load(i) ==
  IF i = 0 \/ log[i].segment <= compacted THEN Empty
  ELSE LET before == IF log[i].isSnapshot THEN Empty ELSE Load(i - 1)
       IN [k \in Keys |-> IF k \in log[i].changed THEN log[i].whole[k] ELSE before[k]]

Change(k) ==
  /\ memory' = [memory EXCEPT ![k] = ~@]
  /\ UNCHANGED <<log, committed, segment, compacted, list, image, last, writes>>

(* The list is read, and is written again with the next record.            *)
Carry ==
  /\ list \in 1..(segment - 1) /\ list' = 0
  /\ UNCHANGED <<log, committed, segment, compacted, memory, image, last, writes>>

MayContinue ==
  /\ last # 0 /\ Len(log) > 0
  /\ Keeps("ChangeFollowsItsBase") => log[Len(log)].id = last
  /\ Keeps("SegmentBeginsWithSnapshot") => log[Len(log)].segment = segment

(* A full disk refuses the append, but the image has moved on.             *)
Write(isSnapshot, isRefused) ==
  LET before == IF isSnapshot THEN Empty ELSE image
      record == [id |-> writes + 1, segment |-> segment, isSnapshot |-> isSnapshot, whole |-> memory,
                 changed |-> {k \in Keys : memory[k] # before[k]},
                 list |-> IF list = 0 THEN segment ELSE list]
  IN /\ writes < MaxWrites /\ (isSnapshot \/ MayContinue)
     /\ log' = IF isRefused THEN log ELSE Append(log, record)
     /\ image' = memory /\ last' = writes + 1 /\ writes' = writes + 1
     /\ UNCHANGED <<committed, segment, compacted, memory, list>>

Commit ==
  /\ committed < Len(log) /\ committed' = committed + 1
  /\ list' = IF list = 0 /\ log[committed'].list = segment THEN segment ELSE list
  /\ UNCHANGED <<log, segment, compacted, memory, image, last, writes>>

(* A failed write removes what isn't committed.                            *)
TakeBack ==
  /\ committed < Len(log) /\ log' = SubSeq(log, 1, committed)
  /\ UNCHANGED <<committed, segment, compacted, memory, list, image, last, writes>>

Rollover ==
  /\ segment < MaxSegment /\ committed = Len(log) /\ segment' = segment + 1
  /\ UNCHANGED <<log, committed, compacted, memory, list, image, last, writes>>

(* The seal keeps the committed records, and any prefix of the others.     *)
Failover(kept) ==
  /\ segment < MaxSegment /\ segment' = segment + 1
  /\ log' = SubSeq(log, 1, kept) /\ committed' = kept
  /\ memory' = Load(kept) /\ list' = (IF kept = 0 THEN 0 ELSE log[kept].list)
  /\ image' = Empty /\ last' = 0
  /\ UNCHANGED <<compacted, writes>>

Compact ==
  /\ committed > 0 /\ log[committed].segment > compacted + 1
  /\ Keeps("ListsAreCarried") => log[committed].list > compacted + 1
  /\ compacted' = compacted + 1
  /\ UNCHANGED <<log, committed, segment, memory, list, image, last, writes>>

Next ==
  \/ Carry \/ Commit \/ TakeBack \/ Rollover \/ Compact
  \/ \E k \in Keys : Change(k)
  \/ \E isSnapshot, isRefused \in BOOLEAN : Write(isSnapshot, isRefused)
  \/ \E kept \in committed..Len(log) : Failover(kept)

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* The records at which a seal can end.                                    *)
Ends == {i \in 1..Len(log) : i >= committed}

RecordYieldsWholeState == \A i \in Ends : Load(i) = log[i].whole

ListIsReadable == \A i \in Ends : log[i].list > compacted
=============================================================================
