------------------------------- MODULE Bucket -------------------------------
(***************************************************************************)
(* The sealed segments of one partition, and their objects in a bucket     *)
(* (DESIGN.md, "The bucket": rules 4, 6, 7, 8 and M5).                     *)
(*                                                                         *)
(* Metadata is one sequence of states (Walrus.tla). A command is proposed  *)
(* in one step, and committed in any later one, or never. An uploader may  *)
(* act by any earlier state, so any number of old planners are included.   *)
(* A PUT arrives at any later time, also after its sender has given up.    *)
(*                                                                         *)
(* Cluster "B" is restored from a moment of "A". "A" only seemed lost, and *)
(* goes on. A twin is a copy of all machines of "A" with other messages.   *)
(*                                                                         *)
(* Each rule is a switch: the names in Broken are left out.                *)
(***************************************************************************)
EXTENDS Integers, Sequences, FiniteSets

CONSTANTS
  MaxSegments,      \* that a cluster seals
  MaxGenerations,   \* 0: no compaction
  MaxExpired,       \* objects that a lifecycle rule deletes
  MaxMoments,       \* rounds that begin, of any number of planners at once
  MaxHours,
  HasTrim, HasRelease, HasTwin, HasRestore,
  HasSlowUploads,   \* FALSE: an upload and its command are one step
  Broken

Holds(rule) == rule \notin Broken
Min(S) == CHOOSE x \in S : \A y \in S : x <= y
Clusters == {"A", "B"}
\* More than a cluster seals between its last moment and its end.
Skip == MaxSegments

VARIABLES
  log,       \* by cluster: the states of its metadata
  disks,     \* <<cluster, bytes>> for each log that is on a disk
  objects,   \* [name, bytes]
  puts,      \* on their way to the bucket
  waiting,   \* uploads whose sender waits for the answer
  proposed,  \* commands that are not committed yet
  looked,    \* names that a release has looked at
  expired,   \* [name, isLate]. Late: after that look
  rounds,    \* [cluster, index] of rounds in progress
  moments,   \* [cluster, index, isOld]. Old: written before the last full hour
  horizon,   \* by cluster: the index by which its sweep deletes. 0: none
  told,      \* the last segment of "A" when "B" was restored. Clients know it as an epoch
  begun, hours

vars == <<log, disks, objects, puts, waiting, proposed, looked, expired, rounds, moments,
          horizon, told, begun, hours>>
uploads == <<puts, waiting>>
releases == <<looked, expired>>
history == <<rounds, moments, horizon, begun, hours>>

Running == {c \in Clusters : log[c] # <<>>}
Now(c) == log[c][Len(log[c])]
Folder(c) == IF Holds("OwnFolder") THEN c ELSE "A"
Name(c, s) == [folder |-> Folder(c), number |-> s.number,
               generation |-> IF Holds("NameHasGeneration") THEN s.generation ELSE 0]
Bytes(s) == <<s.writer, s.number, s.generation>>
Object(c, s) == [name |-> Name(c, s), bytes |-> Bytes(s)]
Exists(name) == \E o \in objects : o.name = name
Commit(c, state) == log' = [log EXCEPT ![c] = Append(@, state)]
Change(c, s, new) == Commit(c, [Now(c) EXCEPT !.segments = (@ \ {s}) \cup {new}])
Command(kind, c, s) == [kind |-> kind, cluster |-> c, number |-> s.number, generation |-> s.generation]

\* Never true for what the state doesn't know yet, so it never becomes false again.
IsGone(state, name) ==
  IF Holds("UnknownStays")
  THEN /\ name.number < state.next
       /\ ~\E s \in state.segments : s.number = name.number /\ s.generation <= name.generation
  ELSE ~\E s \in state.segments : s.number = name.number /\ s.generation = name.generation

Init ==
  /\ log = [A |-> <<[segments |-> {}, next |-> 1, sealed |-> 0]>>, B |-> <<>>]
  /\ disks = {} /\ objects = {} /\ puts = {} /\ waiting = {} /\ proposed = {}
  /\ looked = {} /\ expired = {} /\ rounds = {} /\ moments = {}
  /\ horizon = [c \in Clusters |-> 0] /\ told = 0 /\ begun = 0 /\ hours = 0

-----------------------------------------------------------------------------
\* The partition

Seal(c) ==
  LET s == [number |-> Now(c).next, generation |-> 0, writer |-> c,
            isStored |-> FALSE, isLocal |-> TRUE] IN
  /\ Now(c).sealed < MaxSegments
  /\ Commit(c, [segments |-> Now(c).segments \cup {s}, next |-> s.number + 1,
                sealed |-> Now(c).sealed + 1])
  /\ disks' = disks \cup {<<c, Bytes(s)>>}
  /\ UNCHANGED <<objects, uploads, proposed, releases, history, told>>

Trim(c) == \E s \in Now(c).segments :
  /\ HasTrim /\ s.number = Min({t.number : t \in Now(c).segments})
  /\ Commit(c, [Now(c) EXCEPT !.segments = @ \ {s}])
  /\ UNCHANGED <<disks, objects, uploads, proposed, releases, history, told>>

\* Without an object, as for $offsets. For other topics see SendNewLog and SwapStored.
Compact(c) == \E s \in Now(c).segments :
  LET new == [s EXCEPT !.generation = @ + 1, !.isStored = FALSE, !.isLocal = TRUE] IN
  /\ s.generation < MaxGenerations
  /\ Change(c, s, new)
  /\ disks' = disks \cup {<<c, Bytes(new)>>}
  /\ UNCHANGED <<objects, uploads, proposed, releases, history, told>>

-----------------------------------------------------------------------------
\* Uploads

With(o) ==
  IF Holds("OnlyCreates") /\ Exists(o.name) THEN objects
  ELSE {other \in objects : other.name # o.name} \cup {o}

Send(c) == \E index \in 1..Len(log[c]) : \E s \in log[c][index].segments :
  /\ HasSlowUploads /\ ~s.isStored /\ <<c, Bytes(s)>> \in disks
  /\ puts' = puts \cup {Object(c, s)}
  /\ waiting' = waiting \cup {<<c, s>>}
  /\ UNCHANGED <<log, disks, objects, proposed, releases, history, told>>

\* Rules B1 and B2: compaction uploads its new log while metadata still has the old one.
SendNewLog(c) == \E s \in Now(c).segments :
  LET new == [s EXCEPT !.generation = @ + 1, !.isStored = FALSE, !.isLocal = TRUE] IN
  /\ HasSlowUploads /\ s.isStored /\ s.generation < MaxGenerations
  /\ puts' = puts \cup {Object(c, new)}
  /\ waiting' = waiting \cup {<<c, new>>}
  /\ UNCHANGED <<log, disks, objects, proposed, releases, history, told>>

\* One command swaps it in, and records its object. A sweep may have run since the upload.
SwapStored(c) == \E s \in Now(c).segments :
  LET new == [s EXCEPT !.generation = @ + 1, !.isStored = TRUE, !.isLocal = TRUE] IN
  /\ Command("store", c, new) \in proposed
  /\ proposed' = proposed \ {Command("store", c, new)}
  /\ Change(c, s, new)
  /\ disks' = disks \cup {<<c, Bytes(new)>>}
  /\ UNCHANGED <<objects, uploads, releases, history, told>>

SendTwin == \E s \in Now("A").segments :
  /\ HasTwin
  /\ puts' = puts \cup {Object("A", [s EXCEPT !.writer = "twin"])}
  /\ UNCHANGED <<log, disks, objects, waiting, proposed, releases, history, told>>

\* It stays in `puts`: the network may deliver it again.
Arrive == \E o \in puts :
  /\ objects' = With(o)
  /\ UNCHANGED <<log, disks, uploads, proposed, releases, history, told>>

\* A good answer says what the comparison says. After a timeout or a 412 only the comparison does.
Finish == \E <<c, s>> \in waiting :
  /\ Holds("DoubtIsResolved") => Exists(Name(c, s))
  /\ Holds("BytesAreCompared") /\ Exists(Name(c, s)) => Object(c, s) \in objects
  /\ waiting' = waiting \ {<<c, s>>}
  /\ proposed' = proposed \cup {Command("store", c, s)}
  /\ UNCHANGED <<log, disks, objects, puts, releases, history, told>>

UploadAtOnce(c) == \E s \in Now(c).segments :
  /\ ~HasSlowUploads /\ ~s.isStored
  /\ objects' = With(Object(c, s)) /\ Object(c, s) \in objects'
  /\ Change(c, s, [s EXCEPT !.isStored = TRUE])
  /\ UNCHANGED <<disks, uploads, proposed, releases, history, told>>

-----------------------------------------------------------------------------
\* Local retention

Release(c) == \E s \in Now(c).segments :
  /\ HasRelease /\ s.isStored /\ s.isLocal
  /\ Holds("LooksAgain") => Object(c, s) \in objects
  /\ looked' = looked \cup {Name(c, s)}
  /\ proposed' = proposed \cup {Command("release", c, s)}
  /\ disks' = IF Holds("ReleaseIsCommitted") THEN disks ELSE disks \ {<<c, Bytes(s)>>}
  /\ UNCHANGED <<log, objects, uploads, expired, history, told>>

Apply == \E command \in proposed : \E s \in Now(command.cluster).segments :
  LET c == command.cluster IN
  /\ s.number = command.number
  /\ Holds("CommandNamesGeneration") => s.generation = command.generation
  /\ proposed' = proposed \ {command}
  /\ IF command.kind = "store"
     THEN ~s.isStored /\ Change(c, s, [s EXCEPT !.isStored = TRUE]) /\ UNCHANGED disks
     ELSE /\ s.isLocal /\ Change(c, s, [s EXCEPT !.isLocal = FALSE])
          /\ disks' = disks \ {<<c, Bytes(s)>>}
  /\ UNCHANGED <<objects, uploads, releases, history, told>>

Expire == \E o \in objects :
  /\ Cardinality(expired) < MaxExpired
  /\ objects' = objects \ {o}
  /\ expired' = expired \cup {[name |-> o.name, isLate |-> o.name \in looked]}
  /\ UNCHANGED <<log, disks, uploads, proposed, looked, history, told>>

-----------------------------------------------------------------------------
\* Moments and the sweep

BeginRound(c) ==
  /\ begun < MaxMoments /\ begun' = begun + 1
  /\ rounds' = rounds \cup {[cluster |-> c, index |-> Len(log[c])]}
  /\ UNCHANGED <<log, disks, objects, uploads, proposed, releases, moments, horizon, hours, told>>

WasStored(c, s) == \E index \in 1..Len(log[c]) : \E t \in log[c][index].segments :
  Bytes(t) = Bytes(s) /\ t.isStored

WriteMoment == \E r \in rounds :
  /\ \A s \in log[r.cluster][r.index].segments : WasStored(r.cluster, s)
  /\ rounds' = rounds \ {r}
  /\ moments' = moments \cup {[cluster |-> r.cluster, index |-> r.index, isOld |-> FALSE]}
  /\ UNCHANGED <<log, disks, objects, uploads, proposed, releases, horizon, begun, hours, told>>

\* A round that takes longer writes no moment.
PassHour ==
  /\ hours < MaxHours /\ hours' = hours + 1
  /\ rounds' = IF Holds("RoundsEnd") THEN {} ELSE rounds
  /\ moments' = {[m EXCEPT !.isOld = TRUE] : m \in moments}
  /\ UNCHANGED <<log, disks, objects, uploads, proposed, releases, horizon, begun, told>>

\* It deletes old moments first, and keeps at least one of them.
BeginSweep(c) == \E dropped \in SUBSET {m \in moments : m.cluster = c /\ m.isOld} :
  LET kept == {m \in moments \ dropped : m.cluster = c} IN
  /\ \E m \in kept : Holds("SweepWaits") => m.isOld
  /\ moments' = moments \ dropped
  /\ horizon' = [horizon EXCEPT ![c] =
       IF Holds("OldestMetadata") THEN Min({m.index : m \in kept}) ELSE Len(log[c])]
  /\ UNCHANGED <<log, disks, objects, uploads, proposed, releases, rounds, begun, hours, told>>

Delete(c) == \E o \in objects :
  /\ horizon[c] > 0 /\ o.name.folder = Folder(c) /\ IsGone(log[c][horizon[c]], o.name)
  /\ objects' = objects \ {o}
  /\ UNCHANGED <<log, disks, uploads, proposed, releases, history, told>>

Restore == \E m \in moments :
  LET state == log["A"][m.index] IN
  /\ HasRestore /\ log["B"] = <<>>
  /\ Commit("B", [segments |-> {[s EXCEPT !.isStored = FALSE, !.isLocal = TRUE] : s \in state.segments},
                  next |-> state.next + IF Holds("NumbersAreSkipped") THEN Skip ELSE 0,
                  sealed |-> state.sealed])
  /\ disks' = disks \cup {<<"B", Bytes(s)>> : s \in state.segments}
  /\ told' = Now("A").next - 1
  /\ UNCHANGED <<objects, uploads, proposed, releases, history>>

Next ==
  \/ \E c \in Running :
       \/ Seal(c) \/ Trim(c) \/ Compact(c) \/ Send(c) \/ UploadAtOnce(c) \/ Release(c)
       \/ SendNewLog(c) \/ SwapStored(c) \/ BeginRound(c) \/ BeginSweep(c) \/ Delete(c)
  \/ SendTwin \/ Arrive \/ Finish \/ Apply \/ Expire \/ WriteMoment \/ PassHour \/ Restore

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
\* What must hold

IsThere(c, s) == Object(c, s) \in objects \/ \E e \in expired : e.name = Name(c, s)

\* What metadata calls stored is in the bucket with its own bytes, unless somebody else deleted it.
StoredIsThere == \A c \in Running : \A s \in Now(c).segments : s.isStored => IsThere(c, s)

\* No rule can save an object that is deleted after the last look.
NothingIsLost == \A c \in Running : \A s \in Now(c).segments :
  IF s.isLocal THEN <<c, Bytes(s)>> \in disks
  ELSE Object(c, s) \in objects \/ [name |-> Name(c, s), isLate |-> TRUE] \in expired

\* Each moment in the bucket can be restored.
MomentsAreWhole == \A m \in moments : \A s \in log[m.cluster][m.index].segments : IsThere(m.cluster, s)

\* Clients of the old cluster take a smaller epoch for that of an old leader.
EpochsDontGoBack == "B" \in Running => Now("B").next > told

=============================================================================
