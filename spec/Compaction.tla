----------------------------- MODULE Compaction -----------------------------
(***************************************************************************)
(* Compaction of one partition (DESIGN.md, "Compaction").                  *)
(*                                                                         *)
(* There is one key. Each offset is a sealed segment at first, whose       *)
(* number is the offset. Walrus.tla shows that sealed segments don't       *)
(* change, and that metadata is one sequence of commands. Here a command   *)
(* is proposed in one step, and committed in any later one. `old` is what  *)
(* a node knows that lags: every node may act by it.                       *)
(*                                                                         *)
(* Time is coarse. A tombstone stays until the next tick, old metadata     *)
(* serves readers within its tick, and so much time has a reader.          *)
(*                                                                         *)
(* Each rule is a switch: the names in Broken are left out.                *)
(***************************************************************************)
EXTENDS Integers, Sequences, FiniteSets

CONSTANTS
  Kinds,          \* what is written: "value", "tombstone", "other" (key), "undecided"
  MaxOffsets, MaxGenerations, MaxTime,
  HasCopies,      \* FALSE: all nodes get a new log at once, and none is deleted
  HasReader, HasTrim, HasRepair,
  Broken

Holds(rule) == rule \notin Broken
Nodes == 1..3
Max(S) == CHOOSE x \in S : \A y \in S : y <= x
None == [is |-> FALSE]

VARIABLES
  written,   \* the kind of each offset, before compaction; "marker" ends the transaction
  outcome,   \* of the only transaction: "none", "open", "committed", "aborted"
  meta, old, oldAt,
  held,      \* <<node, number, generation>> for each log on a disk
  run,       \* the run in progress
  swap, trim, repair,   \* proposals that are not committed yet
  wanted,    \* a client wants the offsets from here on to stay
  trimmed,   \* the partition has begun here
  reader, now

vars == <<written, outcome, meta, old, oldAt, held, run, swap, trim, repair,
          wanted, trimmed, reader, now>>
log == <<written, outcome>>
lag == <<old, oldAt>>
others == <<trim, repair, wanted, trimmed>>

End == Len(written) + 1
Offsets(kind) == {o \in 1..Len(written) : written[o] = kind}
StableEnd == IF outcome = "open" THEN Max(Offsets("undecided")) ELSE End
IsAborted(o) == written[o] = "undecided" /\ outcome = "aborted"
HasKey(o) == written[o] \in {"value", "tombstone", "undecided"}
First(m) == IF m.segments = {} THEN End ELSE -Max({-s.from : s \in m.segments})
SegmentsAt(m, o) == {s \in m.segments : s.from <= o /\ o <= s.to}
Left(m) == UNION {s.keeps : s \in m.segments}
Holders(s) == {n \in Nodes : <<n, s.number, s.generation>> \in held}
\* Readers know of an abort from the log that has its marker.
KnowsAbort(m) == \E s \in m.segments : s.generation = 0 /\ written[s.from] = "marker"

Init ==
  /\ written = <<>> /\ outcome = "none" /\ held = {} /\ now = 0
  /\ meta = [segments |-> {}, generation |-> 0, isBegun |-> FALSE, cleanedBefore |-> 1,
             dates |-> {}]
  /\ old = meta /\ oldAt = 0 /\ wanted = 1 /\ trimmed = 1
  /\ run = None /\ swap = None /\ trim = None /\ repair = None /\ reader = None

-----------------------------------------------------------------------------
(* Clients and time *)

Add(kind) ==
  /\ Len(written) < MaxOffsets
  /\ written' = Append(written, kind)
  /\ meta' = [meta EXCEPT !.segments = @ \union {
       [number |-> End, generation |-> 0, from |-> End, to |-> End, keeps |-> {End},
        replicas |-> {1, 2}, changes |-> 0]}]
  /\ held' = IF HasCopies THEN held \union {<<n, End, 0>> : n \in {1, 2}} ELSE held
  /\ UNCHANGED <<lag, run, swap, others, reader, now>>

Write(kind) ==
  /\ Add(kind)
  /\ HasReader => kind = <<"value", "tombstone", "other">>[End]   \* fewer states
  /\ IF kind = "undecided" THEN outcome = "none" /\ outcome' = "open" ELSE UNCHANGED outcome

Decide == outcome = "open" /\ Add("marker") /\ outcome' \in {"committed", "aborted"}

Tick ==
  /\ now < MaxTime /\ meta.generation > 0 /\ now' = now + 1
  /\ UNCHANGED <<log, meta, lag, held, run, swap, others, reader>>

Refresh ==
  \* Once is enough: it may be at any moment.
  /\ (HasReader \/ HasCopies) /\ old.segments = {} /\ ~reader.is
  /\ old' = meta /\ oldAt' = now
  /\ UNCHANGED <<log, meta, held, run, swap, others, reader, now>>

BeginToRead ==
  /\ HasReader /\ ~reader.is /\ Len(written) = MaxOffsets
  /\ reader' = [is |-> TRUE, at |-> 1, value |-> 0, since |-> now]
  /\ UNCHANGED <<log, meta, lag, held, run, swap, others, now>>

\* A value is known by its offset. 0: the key has none.
Read(m) ==
  /\ reader.is /\ reader.at < StableEnd /\ SegmentsAt(m, reader.at) # {}
  /\ LET o == reader.at
         isSeen == o \in Left(m) /\ HasKey(o) /\ ~IsAborted(o)
     IN reader' = [reader EXCEPT !.at = o + 1,
                     !.value = IF ~isSeen THEN @ ELSE IF written[o] = "tombstone" THEN 0 ELSE o]
  /\ UNCHANGED <<log, meta, lag, held, run, swap, others, now>>

ReadAnywhere == Read(meta) \/ ((oldAt = now \/ ~Holds("FreshMetadata")) /\ Read(old))

-----------------------------------------------------------------------------
(* A run: compaction/run.ts, plan.ts *)

\* The plan, and the first pass. It ends the run before it.
StartRun ==
  /\ ~run.is /\ meta.generation < MaxGenerations
  /\ HasReader \/ HasTrim => Len(written) = MaxOffsets   \* fewer states
  /\ LET readBefore == IF Holds("OnlyDecided") THEN StableEnd ELSE End
         cleanBefore == IF outcome = "open" THEN StableEnd - 1 ELSE StableEnd
         noted == {o \in Left(meta) :
                     /\ o >= meta.cleanedBefore /\ o < readBefore /\ HasKey(o)
                     /\ Holds("AbortedReplacesNothing") => ~IsAborted(o)}
         over == {d.before : d \in {d \in meta.dates : d.at < now \/ ~Holds("TombstonesWait")}}
         todo == {s \in meta.segments : s.to < cleanBefore}
     IN /\ todo # {}
        /\ run' = [is |-> TRUE, newest |-> Max(noted \union {0}), purgeBefore |-> Max(over \union {0}),
                   cleanBefore |-> Max({s.to : s \in todo}) + 1, todo |-> todo, new |-> None,
                   last |-> StableEnd - 1]
  /\ UNCHANGED <<log, meta, lag, held, swap, others, reader, now>>

Stays(o) ==
  \/ Holds("LastOffsetStays") /\ o = run.last
  \/ /\ written[o] # "marker" /\ ~IsAborted(o)
     /\ HasKey(o) => o >= run.newest
     /\ written[o] = "tombstone" => o >= run.purgeBefore

\* The next segment alone, or with the one behind it.
Groups ==
  LET next == {s \in run.todo : Holds("OldestFirst") => \A t \in run.todo : s.from <= t.from}
  IN {{s} : s \in next} \union UNION {{{s, t} : t \in {t \in run.todo : t.from = s.to + 1}} : s \in next}

\* beginRewrite, and the second pass on node 1.
Rewrite(group) ==
  /\ meta.generation < MaxGenerations
  /\ LET first == CHOOSE s \in group : \A t \in group : s.from <= t.from
         new == [number |-> IF Holds("LowestNumber") THEN first.number
                            ELSE Max({s.number : s \in group}),
                 generation |-> meta.generation + 1,
                 from |-> first.from, to |-> Max({s.to : s \in group}),
                 keeps |-> {o \in UNION {s.keeps : s \in group} : Stays(o)},
                 replicas |-> {1, 2}, changes |-> 0]
     IN /\ run' = [run EXCEPT !.new = [is |-> TRUE, segment |-> new, group |-> group]]
        /\ held' = IF HasCopies THEN held \union {<<1, new.number, new.generation>>} ELSE held
  /\ meta' = [meta EXCEPT !.generation = @ + 1, !.isBegun = TRUE]
  /\ UNCHANGED <<log, lag, swap, others, reader, now>>

\* A segment that loses nothing stays as it is.
Pass(s) ==
  /\ {s} \in Groups /\ (Holds("NoneIsLeftOut") => \A o \in s.keeps : Stays(o))
  /\ run' = [run EXCEPT !.todo = @ \ {s}]
  /\ UNCHANGED <<log, meta, lag, held, swap, others, reader, now>>

Copy ==
  /\ HasCopies /\ run.new.is /\ 1 \in Holders(run.new.segment)
  /\ held' = held \union {<<2, run.new.segment.number, run.new.segment.generation>>}
  /\ UNCHANGED <<log, meta, lag, run, swap, others, reader, now>>

ProposeSwap ==
  /\ run.new.is /\ ~swap.is
  /\ LET holders == IF HasCopies THEN Holders(run.new.segment) ELSE {1, 2}
     IN /\ Cardinality(holders) >= IF Holds("MajorityHolds") THEN 2 ELSE 1
        /\ swap' = [run.new EXCEPT !.segment.replicas = holders]
  /\ UNCHANGED <<log, meta, lag, held, run, others, reader, now>>

\* metadata/rewrites.ts. The run goes on only if its swap is applied.
CommitSwap ==
  /\ swap.is /\ swap' = None
  /\ LET new == swap.segment
         present == {s \in meta.segments : s.to >= new.from /\ s.from <= new.to}
         Logs(S) == {<<s.number, s.generation>> : s \in S}
         isApplied == /\ Holds("StillBegun") => meta.isBegun /\ meta.generation = new.generation
                      /\ Holds("SameSegments") => Logs(present) = Logs(swap.group)
         before == Max({s.changes : s \in {s \in present : s.from = new.from}} \union {0})
         changes == IF Holds("ChangesCountOn") THEN before + 1 ELSE 0
         isOwn == run.is /\ run.new.is /\ run.new.segment.generation = new.generation
     IN /\ meta' = IF ~isApplied THEN meta ELSE
             [meta EXCEPT !.segments = (@ \ present) \union {[new EXCEPT !.changes = changes]}]
        /\ run' = IF ~isOwn THEN run ELSE IF ~isApplied THEN None
                  ELSE [run EXCEPT !.todo = @ \ swap.group, !.new = None]
  /\ UNCHANGED <<log, lag, held, others, reader, now>>

FinishRun ==
  /\ run.todo = {} /\ run' = None
  /\ meta' = [meta EXCEPT
       !.isBegun = FALSE,
       !.cleanedBefore = Max({@, run.cleanBefore}),
       !.dates = IF run.cleanBefore <= meta.cleanedBefore THEN @
                 ELSE @ \union {[before |-> run.cleanBefore, at |-> now]}]
  /\ UNCHANGED <<log, lag, held, swap, others, reader, now>>

\* Its node dies, and another one withdraws the rewrite. A proposal may still be on its way.
GiveUp ==
  /\ HasCopies \/ ~swap.is   \* fewer states
  /\ run' = None /\ meta' = [meta EXCEPT !.isBegun = FALSE]
  /\ UNCHANGED <<log, lag, held, swap, others, reader, now>>

RunStep ==
  /\ run.is
  /\ \/ ~run.new.is /\ (\E group \in Groups : Rewrite(group))
     \/ ~run.new.is /\ \E s \in run.todo : Pass(s)
     \/ Copy \/ ProposeSwap \/ FinishRun \/ GiveUp

-----------------------------------------------------------------------------
(* Garbage, trims and repairs *)

IsPassed(m, number, generation) ==
  /\ \E s \in m.segments : s.to >= number
  /\ ~\E s \in m.segments : s.number = number /\ s.generation = generation
  /\ Holds("UnknownLogStays") => generation <= m.generation
  /\ Holds("BegunLogStays") => ~(m.isBegun /\ generation = m.generation /\ generation > 0)

\* A node deletes all logs that its metadata has passed.
Delete(n, m) ==
  /\ held' = {h \in held : h[1] # n \/ ~IsPassed(m, h[2], h[3])}
  /\ UNCHANGED <<log, meta, lag, run, swap, others, reader, now>>

ProposeTrim(s) ==
  /\ HasTrim /\ wanted = 1 /\ s.from > 1
  /\ trim' = [is |-> TRUE, number |-> s.number] /\ wanted' = s.from
  /\ UNCHANGED <<log, meta, lag, held, run, swap, repair, trimmed, reader, now>>

CommitTrim ==
  /\ trim.is /\ trim' = None
  /\ meta' = [meta EXCEPT !.segments = {s \in @ :
       s.number >= trim.number \/ (Holds("JoinedSegmentStays") /\ s.to >= trim.number)}]
  /\ trimmed' = First(meta')
  /\ UNCHANGED <<log, lag, held, run, swap, repair, wanted, reader, now>>

\* Node 3 gets a copy.
ProposeRepair(s) ==
  /\ HasRepair /\ ~repair.is /\ \A h \in held : h[1] # 3
  /\ held' = held \union {<<3, s.number, s.generation>>}
  /\ repair' = [is |-> TRUE, number |-> s.number, changes |-> s.changes]
  /\ UNCHANGED <<log, meta, lag, run, swap, trim, wanted, trimmed, reader, now>>

CommitRepair ==
  /\ repair.is /\ repair' = None
  /\ meta' = [meta EXCEPT !.segments = {
       IF s.number = repair.number /\ s.changes = repair.changes
       THEN [s EXCEPT !.replicas = @ \union {3}, !.changes = @ + 1] ELSE s : s \in @}]
  /\ UNCHANGED <<log, lag, held, run, swap, trim, wanted, trimmed, reader, now>>

Next ==
  \/ \E kind \in Kinds : Write(kind)
  \/ Decide \/ Tick \/ Refresh \/ BeginToRead \/ ReadAnywhere
  \/ StartRun \/ RunStep \/ CommitSwap
  \/ \E n \in {1, 2} : Delete(n, meta) \/ Delete(n, old)
  \/ \E s \in meta.segments : ProposeTrim(s) \/ ProposeRepair(s)
  \/ CommitTrim \/ CommitRepair

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* What must hold *)

Newest == Max({o \in 1..(StableEnd - 1) : HasKey(o) /\ ~IsAborted(o)} \union {0})
Value == IF Newest = 0 \/ written[Newest] = "tombstone" THEN 0 ELSE Newest

NewestValueStays == Value >= First(meta) => Value \in Left(meta)

\* A tombstone goes only after all that it has deleted.
NothingDeletedComesBack ==
  \A t \in Offsets("tombstone") \ Left(meta) :
    \A o \in Left(meta) : o < t => ~HasKey(o)

NothingAbortedIsRead == (\E o \in Left(meta) : IsAborted(o)) => KnowsAbort(meta)

ReaderEndsRight == reader.is /\ reader.at = StableEnd /\ reader.since = now => reader.value = Value

EndIsNoGap == StableEnd > First(meta) => StableEnd - 1 \in Left(meta)

\* A client that has read an offset in its first log knows that number as the leader epoch.
EpochsDontShrink ==
  \A o \in First(meta)..Len(written) : \E s \in meta.segments : s.number <= o /\ s.to >= o

ReplicasAreHeld ==
  HasCopies => \A s \in meta.segments : s.replicas \subseteq Holders(s) /\ Cardinality(s.replicas) >= 2

TrimsAreExact == trimmed <= First(meta) /\ First(meta) <= Max({wanted, 1})
=============================================================================
