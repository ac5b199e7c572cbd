------------------------------- MODULE Mirror -------------------------------
(***************************************************************************)
(* One mirrored partition and one group, with failovers on both sides and  *)
(* a promotion. docs/internals/mirror.md defines the rules.                *)
(*                                                                         *)
(* Walrus.tla shows that a partition is one log whose committed prefix     *)
(* survives failovers, so `copy` is such a log. Its leader applies         *)
(* metadata late. The source may also lose its end. A record is            *)
(* identified by its offset and its epoch, so a log is a list of epochs.   *)
(* A recopy empties `copy`. A group without an offset would skip all.      *)
(* The promotion is forced: it may happen in any state.                    *)
(***************************************************************************)
EXTENDS Integers, Sequences

CONSTANTS MaxRecords, MaxEpoch, Broken

VARIABLES
  source, epoch, \* the source's log and leader epoch
  sourceGroup,   \* the group's committed offset in the source
  seen,          \* the <<offset, epoch>> of each record that it consumed on either side
  copy, hw,      \* the local log and its high watermark
  valid,         \* the epoch in which the leader validated the copy, or 0
  response,      \* a fetch response in flight
  phase,         \* "mirrored", "promoted" in metadata, or "reported" to the operator
  knows,         \* whether the leader has applied the promotion
  sync,          \* the group's offset on its way here
  synced,        \* whether a pass over the groups has ended
  group, moved   \* its offset here, and whether it has a local commit for this topic

sourceVars == <<source, epoch, sourceGroup, seen>>
logVars == <<copy, hw, valid, response>>
groupVars == <<sync, synced, group, moved>>
vars == <<sourceVars, logVars, phase, knows, groupVars>>

Rule(name) == name \notin Broken
Min(a, b) == IF a < b THEN a ELSE b
Local == 0 \* the "epoch" of a record from a local producer
NoOffset == -1
NoResponse == [offset |-> 0, record |-> 0]
NoSync == [step |-> "idle", offset |-> 0]

Init ==
  /\ source = <<>> /\ epoch = 1 /\ sourceGroup = 0 /\ seen = {}
  /\ copy = <<>> /\ hw = 0 /\ valid = 0 /\ response = NoResponse
  /\ phase = "mirrored" /\ knows = FALSE
  /\ sync = NoSync /\ synced = FALSE /\ group = NoOffset /\ moved = FALSE

SourceStep ==
  /\ UNCHANGED <<logVars, phase, knows, groupVars>>
  /\ \/ /\ Len(source) < MaxRecords /\ source' = Append(source, epoch)
        /\ UNCHANGED <<epoch, sourceGroup, seen>>
     \/ /\ sourceGroup < Len(source) /\ sourceGroup' = sourceGroup + 1
        /\ seen' = seen \cup {<<sourceGroup', source[sourceGroup']>>}
        /\ UNCHANGED <<source, epoch>>
     \* A failover. If it lost consumed records, the source itself would make the group skip.
     \/ /\ epoch < MaxEpoch /\ epoch' = epoch + 1
        /\ \E length \in sourceGroup..Len(source) : source' = SubSeq(source, 1, length)
        \* Assumption: it keeps the consumed records that a recopy has yet to fetch.
        /\ group > hw => Len(source') >= group
        /\ UNCHANGED <<sourceGroup, seen>>

\* OffsetForLeaderEpoch for the last copied record.
Validate ==
  /\ Rule("Validate") /\ copy # <<>> =>
       \E i \in Len(copy)..Len(source) : source[i] = copy[Len(copy)]
  /\ valid' = epoch /\ response' = NoResponse
  /\ UNCHANGED <<copy, hw>>

Fetch ==
  /\ valid = epoch /\ Len(copy) < Len(source)
  /\ response' = [offset |-> Len(copy) + 1, record |-> source[Len(copy) + 1]]
  /\ UNCHANGED <<copy, hw, valid>>

\* The response stays, so it may be appended again.
AppendCopy ==
  /\ response # NoResponse /\ Len(copy) < MaxRecords
  /\ Rule("ExactOffset") => response.offset = Len(copy) + 1
  /\ Rule("CopyNeedsMirror") => ~knows
  /\ copy' = Append(copy, response.record)
  /\ UNCHANGED <<hw, valid, response>>

Produce ==
  /\ Rule("ReadOnly") => knows
  /\ Len(copy) < MaxRecords /\ copy' = Append(copy, Local)
  /\ UNCHANGED <<hw, valid, response>>

Commit == hw < Len(copy) /\ hw' = hw + 1 /\ UNCHANGED <<copy, valid, response>>

LeaderStep ==
  /\ Validate \/ Fetch \/ AppendCopy \/ Produce \/ Commit
  /\ UNCHANGED <<sourceVars, phase, knows, groupVars>>

\* The next leader has applied the seal, and so all earlier commands.
Failover ==
  /\ \E length \in hw..Len(copy) : copy' = SubSeq(copy, 1, length) /\ hw' = length
  /\ valid' = 0 /\ response' = NoResponse /\ knows' = (phase # "mirrored")
  /\ UNCHANGED <<sourceVars, phase, groupVars>>

\* The group keeps its offset if the old copy is still a part of the source's log.
Recopy ==
  LET isPrefix == hw <= Len(source) /\ source[hw] = copy[hw]
      commonEnd == IF Rule("CommonEnd") => isPrefix THEN hw ELSE 0
  IN /\ phase = "mirrored" /\ hw > 0
     /\ copy' = <<>> /\ hw' = 0 /\ valid' = 0 /\ response' = NoResponse /\ sync' = NoSync
     /\ group' = IF Rule("KeepOffsets") THEN Min(group, commonEnd) ELSE NoOffset
     /\ UNCHANGED <<sourceVars, phase, knows, synced, moved>>

PromotionStep ==
  /\ UNCHANGED <<sourceVars, logVars, sync, synced, moved>>
  /\ \/ /\ phase = "mirrored" /\ phase' = "promoted" /\ UNCHANGED knows
        /\ group' = IF Rule("EndRecopy") THEN Min(group, hw) ELSE group
     \/ phase # "mirrored" /\ knows' = TRUE /\ UNCHANGED <<phase, group>>
     \/ /\ phase = "promoted" /\ phase' = "reported" /\ UNCHANGED <<knows, group>>
        /\ Rule("Drain") => knows /\ hw = Len(copy)

GroupStep ==
  /\ UNCHANGED <<sourceVars, logVars, phase, knows, moved>>
  /\ \/ sync' = [step |-> "read", offset |-> sourceGroup] /\ UNCHANGED <<group, synced>>
     \* The leader reports its end after any request that it sent later. There is no deadline.
     \/ /\ sync.step = "read" /\ ~knows
        /\ Rule("VerifiedEnd") => valid = epoch
        /\ sync' = [step |-> "ready",
                    offset |-> IF Rule("Clamp") THEN Min(sync.offset, hw) ELSE sync.offset]
        /\ UNCHANGED <<group, synced>>
     \* Until then, a missing offset is stored as the copy's start.
     \/ /\ sync.step = "read" /\ synced' = TRUE /\ UNCHANGED sync
        /\ group' = IF group = NoOffset /\ Rule("StartUntilVerified") THEN 0 ELSE group
     \* The group may have moved for another topic.
     \/ /\ sync.step = "ready" /\ synced' = TRUE /\ UNCHANGED sync
        /\ \E movedElsewhere \in BOOLEAN :
             LET isKept == (Rule("MovedGroup") /\ moved) \/ (~Rule("PerTopic") /\ movedElsewhere)
             IN group' = IF isKept THEN group ELSE sync.offset

\* A local consumer. Beyond the high watermark, it waits.
Consume ==
  /\ group \in 0..(hw - 1) /\ group' = group + 1 /\ moved' = TRUE
  /\ seen' = seen \cup {<<group', copy[group']>>}
  /\ UNCHANGED <<source, epoch, sourceGroup, logVars, phase, knows, sync, synced>>

Next == SourceStep \/ LeaderStep \/ Failover \/ Recopy \/ PromotionStep \/ GroupStep \/ Consume
Spec == Init /\ [][Next]_vars

\* MR2, MR4: a record of the source's current epoch follows exactly the source's records.
IsSameLog ==
  \A i \in 1..Len(copy) :
    copy[i] = epoch => i <= Len(source) /\ \A j \in 1..i : copy[j] \in {source[j], Local}

\* MR1.
WritesFollowCopies ==
  \A i \in 1..Len(copy) :
    copy[i] = Local => phase # "mirrored" /\ \A j \in i..Len(copy) : copy[j] = Local

\* MR7: no copied record can still become visible.
NoLateCopy == phase = "reported" => \A i \in (hw + 1)..Len(copy) : copy[i] = Local

\* MR8, MR9, MR14: no consumer resets to the end.
HasOffset == synced => group # NoOffset

\* MR8, MR14.
SkipsNothing == \A i \in 1..Min(group, hw) : <<i, copy[i]>> \in seen

\* MR9. Only a recopy or a promotion takes a moved group back.
KeepsMovedGroup == [][moved /\ UNCHANGED <<hw, phase>> => group' >= group]_vars
=============================================================================
