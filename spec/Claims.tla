------------------------------- MODULE Claims -------------------------------
(***************************************************************************)
(* Two clusters with the same id that share one bucket prefix              *)
(* (docs/internals/backup.md: rule 12; server/features/backup/claims.ts).  *)
(*                                                                         *)
(* "B" is a copy of the disks of "A", made at any time. Each record and    *)
(* each token is a pair of its cluster's name and a sequence number. A     *)
(* planner may stop at any step. An upload may be delayed.                 *)
(*                                                                         *)
(* The rules listed in Broken are disabled.                                *)
(***************************************************************************)
EXTENDS Integers, Sequences

CONSTANTS MaxRecords, MaxClaims, Broken

Rule(rule) == rule \notin Broken
Clusters == {"A", "B"}
Range(sequence) == {sequence[i] : i \in DOMAIN sequence}

VARIABLES
  running,  \* the set of clusters that exist
  records,  \* records[c]: the committed records of cluster c
  tokens,   \* tokens[c]: the claims in the metadata of c
  planner,  \* planner[c]: the planner's step, and the number of records before its claim
  claims,   \* the claims in the bucket
  uploaded  \* the records that are in the bucket or in flight to it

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

\* Commits a claim to metadata. This is also the first step of a new planner after a restart or a failure.
Commit(c) ==
  /\ Len(tokens[c]) < MaxClaims
  /\ LET token == <<IF Rule("TokensAreRandom") THEN c ELSE "A", Len(tokens[c]) + 1>>
     IN tokens' = [tokens EXCEPT ![c] = Append(@, token)]
  /\ planner' = [planner EXCEPT ![c] = [step |-> "committed", count |-> Len(records[c])]]
  /\ UNCHANGED <<running, records, claims, uploaded>>

HasNoForeignClaim(c) == claims \subseteq Range(tokens[c])

\* Any claim in metadata may be written again, or its write may arrive late.
RetryWrite(c) ==
  /\ \E token \in Range(tokens[c]) : claims' = claims \cup {token}
  /\ UNCHANGED <<running, records, tokens, planner, uploaded>>

Write(c) ==
  /\ planner[c].step = IF Rule("WritesBeforeList") THEN "committed" ELSE "half"
  /\ claims' = claims \cup {tokens[c][Len(tokens[c])]}
  /\ Step(c, IF Rule("WritesBeforeList") THEN "half" ELSE "claimed")
  /\ UNCHANGED <<running, records, tokens, uploaded>>

List(c) ==
  /\ planner[c].step = IF Rule("WritesBeforeList") THEN "half" ELSE "committed"
  /\ HasNoForeignClaim(c)
  /\ Step(c, IF Rule("WritesBeforeList") THEN "claimed" ELSE "half")
  /\ UNCHANGED <<running, records, tokens, claims, uploaded>>

Upload(c) ==
  /\ planner[c].step = "claimed"
  /\ LET count == IF Rule("ClaimFollowsData") THEN planner[c].count ELSE Len(records[c])
     IN uploaded' = uploaded \cup Range(SubSeq(records[c], 1, count))
  /\ UNCHANGED <<running, records, tokens, planner, claims>>

Next ==
  \/ Copy
  \/ \E c \in running : Produce(c) \/ Commit(c) \/ RetryWrite(c) \/ Write(c) \/ List(c) \/ Upload(c)

Spec == Init /\ [][Next]_vars

\* All records in the bucket belong to the history of a single cluster.
HasOneHistory == \E c \in running : uploaded \subseteq Range(records[c])
=============================================================================
