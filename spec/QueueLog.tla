------------------------------ MODULE QueueLog ------------------------------
(***************************************************************************)
(* Persistence of a partition's queue state (record_chain.ts in            *)
(* server/features/queues/). Queue.tla assumes that each state record      *)
(* yields the complete state, and that a delay list in use stays readable. *)
(* This module checks both assumptions for snapshots, change records,      *)
(* rejected appends, rollovers, failovers and compaction.                  *)
(*                                                                         *)
(* The state consists of a value for each key and the segment of one delay *)
(* list. The rules listed in Broken are disabled.                          *)
(***************************************************************************)
EXTENDS Naturals, Sequences

CONSTANTS Keys, MaxWrites, MaxSegment, Broken

Rule(rule) == rule \notin Broken
Empty == [k \in Keys |-> FALSE]

VARIABLES
  log,        \* state records; the history field `state` is the state that a record was encoded from
  committed,  \* length of the committed prefix
  segment,    \* the open segment
  compacted,  \* compaction has removed the control records of all segments up to this one
  memory,     \* the leader's in-memory state
  list,       \* the segment that contains the delay list; 0: not written yet
  image,      \* the state that the leader encoded last
  last,       \* the id of that record; 0: this leader has encoded none
  writes      \* number of encoded records

vars == <<log, committed, segment, compacted, memory, list, image, last, writes>>

Init ==
  /\ log = <<>> /\ committed = 0 /\ segment = 1 /\ compacted = 0
  /\ memory = Empty /\ list = 0 /\ image = Empty /\ last = 0 /\ writes = 0

(* The state that a new leader loads if the log ends at index i.           *)
RECURSIVE Load(_)
Load(i) ==
  IF i = 0 \/ log[i].segment <= compacted THEN Empty
  ELSE LET before == IF log[i].isSnapshot THEN Empty ELSE Load(i - 1)
       IN [k \in Keys |-> IF k \in log[i].changed THEN log[i].state[k] ELSE before[k]]

Change(k) ==
  /\ memory' = [memory EXCEPT ![k] = ~@]
  /\ UNCHANGED <<log, committed, segment, compacted, list, image, last, writes>>

(* The leader reads the list in order to rewrite it with the next record.  *)
Carry ==
  /\ list \in 1..(segment - 1) /\ list' = 0
  /\ UNCHANGED <<log, committed, segment, compacted, memory, image, last, writes>>

MayContinue ==
  /\ last # 0 /\ Len(log) > 0
  /\ Rule("ChangeFollowsItsBase") => log[Len(log)].id = last
  /\ Rule("SegmentStartsWithSnapshot") => log[Len(log)].segment = segment

(* A full disk may reject the append, but the image advances anyway.       *)
Write(isSnapshot, isRejected) ==
  LET before == IF isSnapshot THEN Empty ELSE image
      record == [id |-> writes + 1, segment |-> segment, isSnapshot |-> isSnapshot, state |-> memory,
                 changed |-> {k \in Keys : memory[k] # before[k]},
                 list |-> IF list = 0 THEN segment ELSE list]
  IN /\ writes < MaxWrites /\ (isSnapshot \/ MayContinue)
     /\ log' = IF isRejected THEN log ELSE Append(log, record)
     /\ image' = memory /\ last' = writes + 1 /\ writes' = writes + 1
     /\ UNCHANGED <<committed, segment, compacted, memory, list>>

Commit ==
  /\ committed < Len(log) /\ committed' = committed + 1
  /\ list' = IF list = 0 /\ log[committed'].list = segment THEN segment ELSE list
  /\ UNCHANGED <<log, segment, compacted, memory, image, last, writes>>

(* A failed write rolls back the uncommitted records.                      *)
RollBack ==
  /\ committed < Len(log) /\ log' = SubSeq(log, 1, committed)
  /\ UNCHANGED <<committed, segment, compacted, memory, list, image, last, writes>>

Rollover ==
  /\ segment < MaxSegment /\ committed = Len(log) /\ segment' = segment + 1
  /\ UNCHANGED <<log, committed, compacted, memory, list, image, last, writes>>

(* The seal retains the committed records and any prefix of the others.    *)
Failover(retained) ==
  /\ segment < MaxSegment /\ segment' = segment + 1
  /\ log' = SubSeq(log, 1, retained) /\ committed' = retained
  /\ memory' = Load(retained) /\ list' = (IF retained = 0 THEN 0 ELSE log[retained].list)
  /\ image' = Empty /\ last' = 0
  /\ UNCHANGED <<compacted, writes>>

Compact ==
  /\ committed > 0 /\ log[committed].segment > compacted + 1
  /\ Rule("ListsAreCarried") => log[committed].list > compacted + 1
  /\ compacted' = compacted + 1
  /\ UNCHANGED <<log, committed, segment, memory, list, image, last, writes>>

Next ==
  \/ Carry \/ Commit \/ RollBack \/ Rollover \/ Compact
  \/ \E k \in Keys : Change(k)
  \/ \E isSnapshot, isRejected \in BOOLEAN : Write(isSnapshot, isRejected)
  \/ \E retained \in committed..Len(log) : Failover(retained)

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* The indexes at which a seal can end the log.                            *)
Ends == {i \in 1..Len(log) : i >= committed}

RecordYieldsCompleteState == \A i \in Ends : Load(i) = log[i].state

ListIsReadable == \A i \in Ends : log[i].list > compacted
=============================================================================
