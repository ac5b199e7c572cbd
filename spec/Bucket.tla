------------------------------- MODULE Bucket -------------------------------
(***************************************************************************)
(* The sealed segments of one partition and their objects in a bucket      *)
(* (docs/internals/backup.md: rules 4, 6, 7, 8 and M5). Segment manifests  *)
(* are not modeled.                                                        *)
(*                                                                         *)
(* Metadata is a single sequence of states (Walrus.tla). A command is      *)
(* proposed in one step, and committed in a later step or never. An        *)
(* uploader may act on any earlier state, which models any number of stale *)
(* planners. A PUT may be delayed past its sender's timeout.               *)
(*                                                                         *)
(* Cluster "B" is restored from a restore point of "A". Cluster "A" only   *)
(* appeared to be lost, and keeps running. A clone is a copy of all hosts  *)
(* of "A" that has different messages.                                     *)
(*                                                                         *)
(* The rules listed in Broken are disabled.                                *)
(***************************************************************************)
EXTENDS Integers, Sequences, FiniteSets

CONSTANTS
  MaxSegments,     \* number of segments that a cluster seals
  MaxGenerations,  \* number of compactions of a segment; 0: no compaction
  MaxExpired,      \* number of objects that a lifecycle rule deletes
  MaxCycles,       \* number of backup cycles, which may run concurrently on different planners
  MaxHours,
  HasTrim, HasOffload, HasClone, HasRestore,
  HasSlowUploads,  \* FALSE: an upload and its command are one atomic step
  Broken

Rule(rule) == rule \notin Broken
Min(S) == CHOOSE x \in S : \A y \in S : x <= y
Clusters == {"A", "B"}
\* The segment numbers that a restore skips. Covers all seals of the old cluster after its last restore point.
Skip == MaxSegments

VARIABLES
  log,            \* log[c]: the sequence of metadata states of cluster c
  disks,          \* <<cluster, bytes>> for each log on a local disk
  objects,        \* [name, bytes]
  puts,           \* PUT requests in flight
  waiting,        \* uploads whose sender is waiting for the response
  proposed,       \* commands that are not committed yet
  verified,       \* names of the objects that an offload has verified
  expired,        \* [name, isLate]; isLate: deleted after that verification
  cycles,         \* [cluster, index] for each backup cycle in progress
  restorePoints,  \* [cluster, index, isOld]; isOld: written before the last full hour
  horizon,        \* horizon[c]: the metadata index that the sweep of c uses; 0: none
  lastEpoch,      \* the last segment of "A" when "B" was restored, which clients have as their leader epoch
  started, hours

vars == <<log, disks, objects, puts, waiting, proposed, verified, expired, cycles, restorePoints,
          horizon, lastEpoch, started, hours>>
uploads == <<puts, waiting>>
offloads == <<verified, expired>>
history == <<cycles, restorePoints, horizon, started, hours>>

Running == {c \in Clusters : log[c] # <<>>}
Current(c) == log[c][Len(log[c])]
Prefix(c) == IF Rule("RestoreUsesNewPrefix") THEN c ELSE "A"
Name(c, s) == [prefix |-> Prefix(c), number |-> s.number,
               generation |-> IF Rule("NameHasGeneration") THEN s.generation ELSE 0]
Bytes(s) == <<s.writer, s.number, s.generation>>
Object(c, s) == [name |-> Name(c, s), bytes |-> Bytes(s)]
Exists(name) == \E o \in objects : o.name = name
Commit(c, state) == log' = [log EXCEPT ![c] = Append(@, state)]
Change(c, s, new) == Commit(c, [Current(c) EXCEPT !.segments = (@ \ {s}) \cup {new}])
Command(kind, c, s) == [kind |-> kind, cluster |-> c, number |-> s.number, generation |-> s.generation]

\* False for objects that are newer than the state. Once true, it therefore stays true.
IsObsolete(state, name) ==
  IF Rule("UnknownObjectIsRetained")
  THEN /\ name.number < state.next
       /\ ~\E s \in state.segments : s.number = name.number /\ s.generation <= name.generation
  ELSE ~\E s \in state.segments : s.number = name.number /\ s.generation = name.generation

Init ==
  /\ log = [A |-> <<[segments |-> {}, next |-> 1, sealed |-> 0]>>, B |-> <<>>]
  /\ disks = {} /\ objects = {} /\ puts = {} /\ waiting = {} /\ proposed = {}
  /\ verified = {} /\ expired = {} /\ cycles = {} /\ restorePoints = {}
  /\ horizon = [c \in Clusters |-> 0] /\ lastEpoch = 0 /\ started = 0 /\ hours = 0

-----------------------------------------------------------------------------
\* Partition actions

Seal(c) ==
  LET s == [number |-> Current(c).next, generation |-> 0, writer |-> c,
            isUploaded |-> FALSE, isLocal |-> TRUE] IN
  /\ Current(c).sealed < MaxSegments
  /\ Commit(c, [segments |-> Current(c).segments \cup {s}, next |-> s.number + 1,
                sealed |-> Current(c).sealed + 1])
  /\ disks' = disks \cup {<<c, Bytes(s)>>}
  /\ UNCHANGED <<objects, uploads, proposed, offloads, history, lastEpoch>>

Trim(c) == \E s \in Current(c).segments :
  /\ HasTrim /\ s.number = Min({t.number : t \in Current(c).segments})
  /\ Commit(c, [Current(c) EXCEPT !.segments = @ \ {s}])
  /\ UNCHANGED <<disks, objects, uploads, proposed, offloads, history, lastEpoch>>

\* Compacts without an upload, as for the offsets topic. For other topics, see SendNewLog and SwapUploaded.
Compact(c) == \E s \in Current(c).segments :
  LET new == [s EXCEPT !.generation = @ + 1, !.isUploaded = FALSE, !.isLocal = TRUE] IN
  /\ s.generation < MaxGenerations
  /\ Change(c, s, new)
  /\ disks' = disks \cup {<<c, Bytes(new)>>}
  /\ UNCHANGED <<objects, uploads, proposed, offloads, history, lastEpoch>>

-----------------------------------------------------------------------------
\* Uploads

ObjectsAfterPut(o) ==
  IF Rule("PutIfAbsent") /\ Exists(o.name) THEN objects
  ELSE {other \in objects : other.name # o.name} \cup {o}

Send(c) == \E index \in 1..Len(log[c]) : \E s \in log[c][index].segments :
  /\ HasSlowUploads /\ ~s.isUploaded /\ <<c, Bytes(s)>> \in disks
  /\ puts' = puts \cup {Object(c, s)}
  /\ waiting' = waiting \cup {<<c, s>>}
  /\ UNCHANGED <<log, disks, objects, proposed, offloads, history, lastEpoch>>

\* Rules B1 and B2: compaction uploads the compacted log while metadata still refers to the old one.
SendNewLog(c) == \E s \in Current(c).segments :
  LET new == [s EXCEPT !.generation = @ + 1, !.isUploaded = FALSE, !.isLocal = TRUE] IN
  /\ HasSlowUploads /\ s.isUploaded /\ s.generation < MaxGenerations
  /\ puts' = puts \cup {Object(c, new)}
  /\ waiting' = waiting \cup {<<c, new>>}
  /\ UNCHANGED <<log, disks, objects, proposed, offloads, history, lastEpoch>>

\* One command swaps in the compacted log and records its object. A sweep may have run since the upload.
SwapUploaded(c) == \E s \in Current(c).segments :
  LET new == [s EXCEPT !.generation = @ + 1, !.isUploaded = TRUE, !.isLocal = TRUE] IN
  /\ Command("upload", c, new) \in proposed
  /\ proposed' = proposed \ {Command("upload", c, new)}
  /\ Change(c, s, new)
  /\ disks' = disks \cup {<<c, Bytes(new)>>}
  /\ UNCHANGED <<objects, uploads, offloads, history, lastEpoch>>

SendFromClone == \E s \in Current("A").segments :
  /\ HasClone
  /\ puts' = puts \cup {Object("A", [s EXCEPT !.writer = "clone"])}
  /\ UNCHANGED <<log, disks, objects, waiting, proposed, offloads, history, lastEpoch>>

\* The request stays in `puts`, because the network may deliver it again.
DeliverPut == \E o \in puts :
  /\ objects' = ObjectsAfterPut(o)
  /\ UNCHANGED <<log, disks, uploads, proposed, offloads, history, lastEpoch>>

\* A successful response implies that the bytes match. After a timeout or a 412, the uploader must compare them.
FinishUpload == \E <<c, s>> \in waiting :
  /\ Rule("UnknownOutcomeIsChecked") => Exists(Name(c, s))
  /\ Rule("BytesAreCompared") /\ Exists(Name(c, s)) => Object(c, s) \in objects
  /\ waiting' = waiting \ {<<c, s>>}
  /\ proposed' = proposed \cup {Command("upload", c, s)}
  /\ UNCHANGED <<log, disks, objects, puts, offloads, history, lastEpoch>>

UploadAtomically(c) == \E s \in Current(c).segments :
  /\ ~HasSlowUploads /\ ~s.isUploaded
  /\ objects' = ObjectsAfterPut(Object(c, s)) /\ Object(c, s) \in objects'
  /\ Change(c, s, [s EXCEPT !.isUploaded = TRUE])
  /\ UNCHANGED <<disks, uploads, proposed, offloads, history, lastEpoch>>

-----------------------------------------------------------------------------
\* Tiered storage

Offload(c) == \E s \in Current(c).segments :
  /\ HasOffload /\ s.isUploaded /\ s.isLocal
  /\ Rule("VerifyBeforeOffload") => Object(c, s) \in objects
  /\ verified' = verified \cup {Name(c, s)}
  /\ proposed' = proposed \cup {Command("offload", c, s)}
  /\ disks' = IF Rule("OffloadIsCommitted") THEN disks ELSE disks \ {<<c, Bytes(s)>>}
  /\ UNCHANGED <<log, objects, uploads, expired, history, lastEpoch>>

Apply == \E command \in proposed : \E s \in Current(command.cluster).segments :
  LET c == command.cluster IN
  /\ s.number = command.number
  /\ Rule("CommandChecksGeneration") => s.generation = command.generation
  /\ proposed' = proposed \ {command}
  /\ IF command.kind = "upload"
     THEN ~s.isUploaded /\ Change(c, s, [s EXCEPT !.isUploaded = TRUE]) /\ UNCHANGED disks
     ELSE /\ s.isLocal /\ Change(c, s, [s EXCEPT !.isLocal = FALSE])
          /\ disks' = disks \ {<<c, Bytes(s)>>}
  /\ UNCHANGED <<objects, uploads, offloads, history, lastEpoch>>

Expire == \E o \in objects :
  /\ Cardinality(expired) < MaxExpired
  /\ objects' = objects \ {o}
  /\ expired' = expired \cup {[name |-> o.name, isLate |-> o.name \in verified]}
  /\ UNCHANGED <<log, disks, uploads, proposed, verified, history, lastEpoch>>

-----------------------------------------------------------------------------
\* Restore points and bucket garbage collection

StartCycle(c) ==
  /\ started < MaxCycles /\ started' = started + 1
  /\ cycles' = cycles \cup {[cluster |-> c, index |-> Len(log[c])]}
  /\ UNCHANGED <<log, disks, objects, uploads, proposed, offloads, restorePoints, horizon, hours, lastEpoch>>

WasUploaded(c, s) == \E index \in 1..Len(log[c]) : \E t \in log[c][index].segments :
  Bytes(t) = Bytes(s) /\ t.isUploaded

WriteRestorePoint == \E r \in cycles :
  /\ \A s \in log[r.cluster][r.index].segments : WasUploaded(r.cluster, s)
  /\ cycles' = cycles \ {r}
  /\ restorePoints' = restorePoints \cup {[cluster |-> r.cluster, index |-> r.index, isOld |-> FALSE]}
  /\ UNCHANGED <<log, disks, objects, uploads, proposed, offloads, horizon, started, hours, lastEpoch>>

\* A backup cycle that is still running times out, and writes no restore point.
PassHour ==
  /\ hours < MaxHours /\ hours' = hours + 1
  /\ cycles' = IF Rule("CyclesTimeOut") THEN {} ELSE cycles
  /\ restorePoints' = {[m EXCEPT !.isOld = TRUE] : m \in restorePoints}
  /\ UNCHANGED <<log, disks, objects, uploads, proposed, offloads, horizon, started, lastEpoch>>

\* A sweep first deletes old restore points, but retains at least one of them.
StartSweep(c) == \E dropped \in SUBSET {m \in restorePoints : m.cluster = c /\ m.isOld} :
  LET retained == {m \in restorePoints \ dropped : m.cluster = c} IN
  /\ \E m \in retained : Rule("SweepWaits") => m.isOld
  /\ restorePoints' = restorePoints \ dropped
  /\ horizon' = [horizon EXCEPT ![c] =
       IF Rule("SweepUsesOldestMetadata") THEN Min({m.index : m \in retained}) ELSE Len(log[c])]
  /\ UNCHANGED <<log, disks, objects, uploads, proposed, offloads, cycles, started, hours, lastEpoch>>

Delete(c) == \E o \in objects :
  /\ horizon[c] > 0 /\ o.name.prefix = Prefix(c) /\ IsObsolete(log[c][horizon[c]], o.name)
  /\ objects' = objects \ {o}
  /\ UNCHANGED <<log, disks, uploads, proposed, offloads, history, lastEpoch>>

Restore == \E m \in restorePoints :
  LET state == log["A"][m.index] IN
  /\ HasRestore /\ log["B"] = <<>>
  /\ Commit("B", [segments |-> {[s EXCEPT !.isUploaded = FALSE, !.isLocal = TRUE] : s \in state.segments},
                  next |-> state.next + IF Rule("NumbersAreSkipped") THEN Skip ELSE 0,
                  sealed |-> state.sealed])
  /\ disks' = disks \cup {<<"B", Bytes(s)>> : s \in state.segments}
  /\ lastEpoch' = Current("A").next - 1
  /\ UNCHANGED <<objects, uploads, proposed, offloads, history>>

Next ==
  \/ \E c \in Running :
       \/ Seal(c) \/ Trim(c) \/ Compact(c) \/ Send(c) \/ UploadAtomically(c) \/ Offload(c)
       \/ SendNewLog(c) \/ SwapUploaded(c) \/ StartCycle(c) \/ StartSweep(c) \/ Delete(c)
  \/ SendFromClone \/ DeliverPut \/ FinishUpload \/ Apply \/ Expire \/ WriteRestorePoint \/ PassHour \/ Restore

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
\* Properties

IsPresent(c, s) == Object(c, s) \in objects \/ \E e \in expired : e.name = Name(c, s)

\* Each segment that metadata marks as uploaded is in the bucket with the right bytes, unless it was deleted externally.
UploadedObjectExists == \A c \in Running : \A s \in Current(c).segments : s.isUploaded => IsPresent(c, s)

\* No segment is lost, unless its object is deleted externally after the last verification. No rule can prevent that.
NothingIsLost == \A c \in Running : \A s \in Current(c).segments :
  IF s.isLocal THEN <<c, Bytes(s)>> \in disks
  ELSE Object(c, s) \in objects \/ [name |-> Name(c, s), isLate |-> TRUE] \in expired

\* Each restore point in the bucket can be restored.
RestorePointsAreComplete == \A m \in restorePoints : \A s \in log[m.cluster][m.index].segments : IsPresent(m.cluster, s)

\* The restored cluster's leader epochs are higher. Clients of the old cluster would treat a lower epoch as stale.
EpochsAreMonotonic == "B" \in Running => Current("B").next > lastEpoch

=============================================================================
