---------------------------- MODULE HighWatermark ---------------------------
(***************************************************************************)
(* Extends Walrus.tla with a client that requests the high watermark from  *)
(* the first leader (docs/internals/replication.md).                       *)
(*                                                                         *)
(* Failure detection by a closed port needs no action of its own. With     *)
(* FalseSuspicion, a failover may start at any time, even while the leader *)
(* is alive and its lease is valid. That is the worst that a firewall, a   *)
(* connection reset or a process pause can cause.                          *)
(***************************************************************************)
EXTENDS Walrus

VARIABLES
  floor,         \* number of acknowledged messages when the client sent its request; -1: no request yet
  initialValue,  \* the node's high watermark at that time
  readIndex      \* the metadata log length that a majority has confirmed to the node; 0: none yet

requestVars == <<floor, initialValue, readIndex>>

Target == CHOOSE n \in FirstLeaders : TRUE
IsLeader == up[Target] /\ writer[Target].phase = "open"
LocalHighWatermark == HighWatermarkOf(Target, writer[Target].seg)

Request ==
  /\ floor = -1 /\ IsLeader
  /\ floor' = Cardinality(acked)
  /\ initialValue' = IF Rule("RechecksLeadership") THEN 0 ELSE LocalHighWatermark
  /\ UNCHANGED readIndex

\* Raft reads its commit index at some time after the request. The response may be delayed.
ReadIndex ==
  /\ readIndex = 0
  /\ Rule("ReadIndexAfterRequest") => floor >= 0
  /\ readIndex' = LastIndex
  /\ UNCHANGED <<floor, initialValue>>

IsConfirmed ==
  IF Rule("UsesReadIndex") THEN readIndex > 0 /\ applied[Target] >= readIndex
  ELSE writer[Target].seg \in lease[Target]

\* Any response that the node may send includes all messages that were acknowledged before the request.
NoStaleHighWatermark ==
  floor >= 0 /\ IsConfirmed =>
    IF Rule("RechecksLeadership") THEN IsLeader => LocalHighWatermark >= floor ELSE initialValue >= floor

RequestInit == Init /\ floor = -1 /\ initialValue = 0 /\ readIndex = 0
RequestNext == (ReducedNext /\ UNCHANGED requestVars) \/ ((Request \/ ReadIndex) /\ UNCHANGED vars)
RequestSpec == RequestInit /\ [][RequestNext]_<<vars, requestVars>>

=============================================================================
