------------------------------- MODULE Claims -------------------------------
(***************************************************************************)
(* Two clusters with the same id, and one folder of a bucket (DESIGN.md,   *)
(* "The bucket": rule 12; server/features/backup/claims.ts).                        *)
(*                                                                         *)
(* "B" is a copy of the disks of "A", made at any time. A record and a     *)
(* token are the name of the cluster that made them, with their number.    *)
(* A planner may end at any step. An upload arrives at any later time.     *)
(*                                                                         *)
(* Each rule is a switch: the names in Broken are left out.                *)
(***************************************************************************)
EXTENDS Integers, Sequences

CONSTANTS MaxRecords, MaxClaims, Broken

Holds(rule) == rule \notin Broken
Clusters == {"A", "B"}
Range(sequence) == {sequence[i] : i \in DOMAIN sequence}

VARIABLES
  running,  \* the clusters that exist
  records,  \* by cluster: its committed records
  tokens,   \* by cluster: the claims in its metadata
  planner,  \* by cluster: its step, and the number of records before its claim
  claims,   \* in the folder
  uploaded  \* the records that are in the folder, or on their way there

vars == <<running, records, tokens, planner, claims, uploaded>>
Idle == [step |-> "idle", count |-> 0]
Step(c, step) == planner' = [planner EXCEPT ![c].step = step]

Init ==
  /\ running = {"A"} /\ claims = {} /\ uploaded = {}
  /\ records = [c \in Clusters |-> <<>>] /\ tokens = [c \in Clusters |-> <<>>]
  /\ planner = [c \in Clusters |-> Idle]

Copy ==
  /\ "B" \notin running /\ running' = Clusters
  /\ records' = [records EXCEPT !["B"] = records["A"]]
  /\ tokens' = [tokens EXCEPT !["B"] = tokens["A"]]
  /\ UNCHANGED <<planner, claims, uploaded>>

Produce(c) ==
  /\ Len(records[c]) < MaxRecords
  /\ records' = [records EXCEPT ![c] = Append(@, <<c, Len(@) + 1>>)]
  /\ UNCHANGED <<running, tokens, planner, claims, uploaded>>

\* Also the first step of a new planner, after a restart or a failure.
Commit(c) ==
  /\ Len(tokens[c]) < MaxClaims
  /\ LET token == <<IF Holds("TokensAreRandom") THEN c ELSE "A", Len(tokens[c]) + 1>>
     IN tokens' = [tokens EXCEPT ![c] = Append(@, token)]
  /\ planner' = [planner EXCEPT ![c] = [step |-> "committed", count |-> Len(records[c])]]
  /\ UNCHANGED <<running, records, claims, uploaded>>

IsUnopposed(c) == claims \subseteq Range(tokens[c])

\* Any claim in metadata may be written again, or arrive late.
WriteAgain(c) ==
  /\ \E token \in Range(tokens[c]) : claims' = claims \cup {token}
  /\ UNCHANGED <<running, records, tokens, planner, uploaded>>

Write(c) ==
  /\ planner[c].step = IF Holds("WritesBeforeList") THEN "committed" ELSE "half"
  /\ claims' = claims \cup {tokens[c][Len(tokens[c])]}
  /\ Step(c, IF Holds("WritesBeforeList") THEN "half" ELSE "claimed")
  /\ UNCHANGED <<running, records, tokens, uploaded>>

List(c) ==
  /\ planner[c].step = IF Holds("WritesBeforeList") THEN "half" ELSE "committed"
  /\ IsUnopposed(c)
  /\ Step(c, IF Holds("WritesBeforeList") THEN "claimed" ELSE "half")
  /\ UNCHANGED <<running, records, tokens, claims, uploaded>>

Upload(c) ==
  /\ planner[c].step = "claimed"
  /\ LET count == IF Holds("ClaimFollowsData") THEN planner[c].count ELSE Len(records[c])
     IN uploaded' = uploaded \cup Range(SubSeq(records[c], 1, count))
  /\ UNCHANGED <<running, records, tokens, planner, claims>>

Next ==
  \/ Copy
  \/ \E c \in running : Produce(c) \/ Commit(c) \/ WriteAgain(c) \/ Write(c) \/ List(c) \/ Upload(c)

Spec == Init /\ [][Next]_vars

\* All records in the folder belong to the history of one cluster.
HasOneHistory == \E c \in running : uploaded \subseteq Range(records[c])
=============================================================================
