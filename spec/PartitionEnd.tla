---------------------------- MODULE PartitionEnd ----------------------------
(***************************************************************************)
(* Walrus.tla, and a client that asks the first leader where the partition *)
(* ends (DECISIONS.md, 6).                                                 *)
(*                                                                         *)
(* The sign needs no action of its own. With FalseSuspicion a failover may *)
(* start at any moment, while the leader lives and its lease is valid.     *)
(* That is what a firewall, a reset or a process that stands still can     *)
(* cause at worst.                                                         *)
(***************************************************************************)
EXTENDS Walrus

VARIABLES
  floor,      \* how many entries were acknowledged when the client asked. -1: it has not asked yet
  firstLook,  \* the end that the node saw then
  readIndex   \* the length of the metadata log that a majority has confirmed to the node. 0: none yet

questionVars == <<floor, firstLook, readIndex>>

Asked == CHOOSE n \in FirstLeaders : TRUE
Leads == up[Asked] /\ writer[Asked].phase = "open"
OwnEnd == CommittedEnd(Asked, writer[Asked].seg)

Ask ==
  /\ floor = -1 /\ Leads
  /\ floor' = Cardinality(acked)
  /\ firstLook' = IF Rule("LooksAgain") THEN 0 ELSE OwnEnd
  /\ UNCHANGED readIndex

\* Raft reads its committed index at some moment after the request. The answer may arrive at any later time.
ReadIndex ==
  /\ readIndex = 0
  /\ Rule("RoundAfterQuestion") => floor >= 0
  /\ readIndex' = Now
  /\ UNCHANGED <<floor, firstLook>>

IsConfirmed ==
  IF Rule("AsksAMajority") THEN readIndex > 0 /\ known[Asked] >= readIndex
  ELSE writer[Asked].seg \in lease[Asked]

\* Whenever the node may answer, its answer includes everything that was acknowledged before the client asked.
EndIsNotStale ==
  floor >= 0 /\ IsConfirmed =>
    IF Rule("LooksAgain") THEN Leads => OwnEnd >= floor ELSE firstLook >= floor

EndInit == Init /\ floor = -1 /\ firstLook = 0 /\ readIndex = 0
EndNext == (LeanNext /\ UNCHANGED questionVars) \/ ((Ask \/ ReadIndex) /\ UNCHANGED vars)
EndSpec == EndInit /\ [][EndNext]_<<vars, questionVars>>

=============================================================================
