----------------------------- MODULE Compaction -----------------------------
(***************************************************************************)
(* Compaction of one partition (docs/internals/compaction.md).             *)
(*                                                                         *)
(* There is one key. Initially, each offset is a sealed segment whose      *)
(* number is that offset. Walrus.tla shows that sealed segments are        *)
(* immutable and that metadata is a single sequence of commands. Here, a   *)
(* command is proposed in one step and committed in any later step.        *)
(* `stale` is the metadata of a lagging node. Any node may act on it.      *)
(*                                                                         *)
(* Time advances in ticks. A tombstone is retained until the next tick.    *)
(* Stale metadata serves reads only within its tick, and a consumer has    *)
(* one tick to read the partition.                                         *)
(*                                                                         *)
(* The rules listed in Broken are disabled.                                *)
(***************************************************************************)
EXTENDS Integers, Sequences, FiniteSets

CONSTANTS
  Kinds,      \* kinds of messages: "value", "tombstone", "other" (another key), "transactional"
  MaxOffsets, MaxGenerations, MaxTime,
  HasCopies,  \* FALSE: all nodes receive a compacted log atomically, and no log is deleted
  HasConsumer, HasTrim, HasRepair,
  Broken

Rule(rule) == rule \notin Broken
Nodes == 1..3
Max(S) == CHOOSE x \in S : \A y \in S : y <= x
None == [exists |-> FALSE]

VARIABLES
  written,             \* the kind of each offset before compaction; "marker" ends the transaction
  outcome,             \* state of the only transaction: "none", "open", "committed", "aborted"
  meta, stale, staleAt,
  held,                \* <<node, number, generation>> for each log on a disk
  run,                 \* the compaction run in progress
  swap, trim, repair,  \* proposals that are not committed yet
  trimTarget,          \* the offset before which a client has requested a trim
  logStart,            \* the log start offset after the last trim
  consumer, now

vars == <<written, outcome, meta, stale, staleAt, held, run, swap, trim, repair,
          trimTarget, logStart, consumer, now>>
log == <<written, outcome>>
lag == <<stale, staleAt>>
others == <<trim, repair, trimTarget, logStart>>

End == Len(written) + 1
Offsets(kind) == {o \in 1..Len(written) : written[o] = kind}
LastStableOffset == IF outcome = "open" THEN Max(Offsets("transactional")) ELSE End
IsAborted(o) == written[o] = "transactional" /\ outcome = "aborted"
HasKey(o) == written[o] \in {"value", "tombstone", "transactional"}
First(m) == IF m.segments = {} THEN End ELSE -Max({-s.from : s \in m.segments})
SegmentsAt(m, o) == {s \in m.segments : s.from <= o /\ o <= s.to}
Retained(m) == UNION {s.offsets : s \in m.segments}
Holders(s) == {n \in Nodes : <<n, s.number, s.generation>> \in held}
\* Consumers detect an abort from the uncompacted log that contains its marker.
HasAbortMarker(m) == \E s \in m.segments : s.generation = 0 /\ written[s.from] = "marker"

Init ==
  /\ written = <<>> /\ outcome = "none" /\ held = {} /\ now = 0
  /\ meta = [segments |-> {}, generation |-> 0, isRewriting |-> FALSE, cleanedBefore |-> 1,
             cleanTimes |-> {}]
  /\ stale = meta /\ staleAt = 0 /\ trimTarget = 1 /\ logStart = 1
  /\ run = None /\ swap = None /\ trim = None /\ repair = None /\ consumer = None

-----------------------------------------------------------------------------
(* Clients and time *)

Add(kind) ==
  /\ Len(written) < MaxOffsets
  /\ written' = Append(written, kind)
  /\ meta' = [meta EXCEPT !.segments = @ \union {
       [number |-> End, generation |-> 0, from |-> End, to |-> End, offsets |-> {End},
        replicas |-> {1, 2}, version |-> 0]}]
  /\ held' = IF HasCopies THEN held \union {<<n, End, 0>> : n \in {1, 2}} ELSE held
  /\ UNCHANGED <<lag, run, swap, others, consumer, now>>

Write(kind) ==
  /\ Add(kind)
  /\ HasConsumer => kind = <<"value", "tombstone", "other">>[End]   \* reduces the state space
  /\ IF kind = "transactional" THEN outcome = "none" /\ outcome' = "open" ELSE UNCHANGED outcome

Decide == outcome = "open" /\ Add("marker") /\ outcome' \in {"committed", "aborted"}

Tick ==
  /\ now < MaxTime /\ meta.generation > 0 /\ now' = now + 1
  /\ UNCHANGED <<log, meta, lag, held, run, swap, others, consumer>>

CopyStaleMetadata ==
  \* One copy suffices, because it can be taken at any time.
  /\ (HasConsumer \/ HasCopies) /\ stale.segments = {} /\ ~consumer.exists
  /\ stale' = meta /\ staleAt' = now
  /\ UNCHANGED <<log, meta, held, run, swap, others, consumer, now>>

StartConsumer ==
  /\ HasConsumer /\ ~consumer.exists /\ Len(written) = MaxOffsets
  /\ consumer' = [exists |-> TRUE, at |-> 1, value |-> 0, since |-> now]
  /\ UNCHANGED <<log, meta, lag, held, run, swap, others, now>>

\* A value is identified by its offset. 0 means that the key has no value.
Read(m) ==
  /\ consumer.exists /\ consumer.at < LastStableOffset /\ SegmentsAt(m, consumer.at) # {}
  /\ LET o == consumer.at
         isSeen == o \in Retained(m) /\ HasKey(o) /\ ~IsAborted(o)
     IN consumer' = [consumer EXCEPT !.at = o + 1,
                     !.value = IF ~isSeen THEN @ ELSE IF written[o] = "tombstone" THEN 0 ELSE o]
  /\ UNCHANGED <<log, meta, lag, held, run, swap, others, now>>

ReadAnywhere == Read(meta) \/ ((staleAt = now \/ ~Rule("FreshMetadata")) /\ Read(stale))

-----------------------------------------------------------------------------
(* A compaction run (run.ts and plan.ts in server/features/compaction/)    *)

\* Plans a run and executes its first pass. The previous run must have ended.
StartRun ==
  /\ ~run.exists /\ meta.generation < MaxGenerations
  /\ HasConsumer \/ HasTrim => Len(written) = MaxOffsets   \* reduces the state space
  /\ LET readBefore == IF Rule("OnlyBelowLso") THEN LastStableOffset ELSE End
         cleanBefore == IF outcome = "open" THEN LastStableOffset - 1 ELSE LastStableOffset
         indexed == {o \in Retained(meta) :
                       /\ o >= meta.cleanedBefore /\ o < readBefore /\ HasKey(o)
                       /\ Rule("AbortedIsIgnored") => ~IsAborted(o)}
         expired == {d.before : d \in {d \in meta.cleanTimes : d.at < now \/ ~Rule("TombstonesAreRetained")}}
         todo == {s \in meta.segments : s.to < cleanBefore}
     IN /\ todo # {}
        /\ run' = [exists |-> TRUE, newest |-> Max(indexed \union {0}), purgeBefore |-> Max(expired \union {0}),
                   cleanBefore |-> Max({s.to : s \in todo}) + 1, todo |-> todo, new |-> None,
                   last |-> LastStableOffset - 1]
  /\ UNCHANGED <<log, meta, lag, held, swap, others, consumer, now>>

IsRetained(o) ==
  \/ Rule("LastOffsetIsRetained") /\ o = run.last
  \/ /\ written[o] # "marker" /\ ~IsAborted(o)
     /\ HasKey(o) => o >= run.newest
     /\ written[o] = "tombstone" => o >= run.purgeBefore

\* The segments that can be rewritten next: the next one alone, or merged with its successor.
Groups ==
  LET next == {s \in run.todo : Rule("OldestFirst") => \A t \in run.todo : s.from <= t.from}
  IN {{s} : s \in next} \union UNION {{{s, t} : t \in {t \in run.todo : t.from = s.to + 1}} : s \in next}

\* The command beginRewrite, and the second pass on node 1.
Rewrite(group) ==
  /\ meta.generation < MaxGenerations
  /\ LET first == CHOOSE s \in group : \A t \in group : s.from <= t.from
         new == [number |-> IF Rule("LowestNumber") THEN first.number
                            ELSE Max({s.number : s \in group}),
                 generation |-> meta.generation + 1,
                 from |-> first.from, to |-> Max({s.to : s \in group}),
                 offsets |-> {o \in UNION {s.offsets : s \in group} : IsRetained(o)},
                 replicas |-> {1, 2}, version |-> 0]
     IN /\ run' = [run EXCEPT !.new = [exists |-> TRUE, segment |-> new, group |-> group]]
        /\ held' = IF HasCopies THEN held \union {<<1, new.number, new.generation>>} ELSE held
  /\ meta' = [meta EXCEPT !.generation = @ + 1, !.isRewriting = TRUE]
  /\ UNCHANGED <<log, lag, swap, others, consumer, now>>

\* A segment with nothing to remove is not rewritten.
SkipSegment(s) ==
  /\ {s} \in Groups /\ (Rule("NoSegmentSkipped") => \A o \in s.offsets : IsRetained(o))
  /\ run' = [run EXCEPT !.todo = @ \ {s}]
  /\ UNCHANGED <<log, meta, lag, held, swap, others, consumer, now>>

Copy ==
  /\ HasCopies /\ run.new.exists /\ 1 \in Holders(run.new.segment)
  /\ held' = held \union {<<2, run.new.segment.number, run.new.segment.generation>>}
  /\ UNCHANGED <<log, meta, lag, run, swap, others, consumer, now>>

ProposeSwap ==
  /\ run.new.exists /\ ~swap.exists
  /\ LET holders == IF HasCopies THEN Holders(run.new.segment) ELSE {1, 2}
     IN /\ Cardinality(holders) >= IF Rule("SwapNeedsMajority") THEN 2 ELSE 1
        /\ swap' = [run.new EXCEPT !.segment.replicas = holders]
  /\ UNCHANGED <<log, meta, lag, held, run, others, consumer, now>>

\* See server/metadata/compaction/rewrites.ts. The run continues only if its swap is applied.
CommitSwap ==
  /\ swap.exists /\ swap' = None
  /\ LET new == swap.segment
         present == {s \in meta.segments : s.to >= new.from /\ s.from <= new.to}
         Logs(S) == {<<s.number, s.generation>> : s \in S}
         isApplied == /\ Rule("SwapChecksRewrite") => meta.isRewriting /\ meta.generation = new.generation
                      /\ Rule("SwapChecksSegments") => Logs(present) = Logs(swap.group)
         before == Max({s.version : s \in {s \in present : s.from = new.from}} \union {0})
         version == IF Rule("SwapBumpsVersion") THEN before + 1 ELSE 0
         isOwn == run.exists /\ run.new.exists /\ run.new.segment.generation = new.generation
     IN /\ meta' = IF ~isApplied THEN meta ELSE
             [meta EXCEPT !.segments = (@ \ present) \union {[new EXCEPT !.version = version]}]
        /\ run' = IF ~isOwn THEN run ELSE IF ~isApplied THEN None
                  ELSE [run EXCEPT !.todo = @ \ swap.group, !.new = None]
  /\ UNCHANGED <<log, lag, held, others, consumer, now>>

FinishRun ==
  /\ run.todo = {} /\ run' = None
  /\ meta' = [meta EXCEPT
       !.isRewriting = FALSE,
       !.cleanedBefore = Max({@, run.cleanBefore}),
       !.cleanTimes = IF run.cleanBefore <= meta.cleanedBefore THEN @
                      ELSE @ \union {[before |-> run.cleanBefore, at |-> now]}]
  /\ UNCHANGED <<log, lag, held, swap, others, consumer, now>>

\* The run's node fails, and another node withdraws the rewrite. A proposal may still be in flight.
AbortRun ==
  /\ HasCopies \/ ~swap.exists   \* reduces the state space
  /\ run' = None /\ meta' = [meta EXCEPT !.isRewriting = FALSE]
  /\ UNCHANGED <<log, lag, held, swap, others, consumer, now>>

RunStep ==
  /\ run.exists
  /\ \/ ~run.new.exists /\ (\E group \in Groups : Rewrite(group))
     \/ ~run.new.exists /\ \E s \in run.todo : SkipSegment(s)
     \/ Copy \/ ProposeSwap \/ FinishRun \/ AbortRun

-----------------------------------------------------------------------------
(* Garbage collection, trims and repairs                                   *)

IsObsolete(m, number, generation) ==
  /\ \E s \in m.segments : s.to >= number
  /\ ~\E s \in m.segments : s.number = number /\ s.generation = generation
  /\ Rule("UnknownLogIsRetained") => generation <= m.generation
  /\ Rule("PendingLogIsRetained") => ~(m.isRewriting /\ generation = m.generation /\ generation > 0)

\* A node deletes all logs that are obsolete according to its metadata.
Delete(n, m) ==
  /\ held' = {h \in held : h[1] # n \/ ~IsObsolete(m, h[2], h[3])}
  /\ UNCHANGED <<log, meta, lag, run, swap, others, consumer, now>>

ProposeTrim(s) ==
  /\ HasTrim /\ trimTarget = 1 /\ s.from > 1
  /\ trim' = [exists |-> TRUE, number |-> s.number] /\ trimTarget' = s.from
  /\ UNCHANGED <<log, meta, lag, held, run, swap, repair, logStart, consumer, now>>

CommitTrim ==
  /\ trim.exists /\ trim' = None
  /\ meta' = [meta EXCEPT !.segments = {s \in @ :
       s.number >= trim.number \/ (Rule("MergedSegmentIsRetained") /\ s.to >= trim.number)}]
  /\ logStart' = First(meta')
  /\ UNCHANGED <<log, lag, held, run, swap, repair, trimTarget, consumer, now>>

\* Copies a segment to node 3.
ProposeRepair(s) ==
  /\ HasRepair /\ ~repair.exists /\ \A h \in held : h[1] # 3
  /\ held' = held \union {<<3, s.number, s.generation>>}
  /\ repair' = [exists |-> TRUE, number |-> s.number, version |-> s.version]
  /\ UNCHANGED <<log, meta, lag, run, swap, trim, trimTarget, logStart, consumer, now>>

CommitRepair ==
  /\ repair.exists /\ repair' = None
  /\ meta' = [meta EXCEPT !.segments = {
       IF s.number = repair.number /\ s.version = repair.version
       THEN [s EXCEPT !.replicas = @ \union {3}, !.version = @ + 1] ELSE s : s \in @}]
  /\ UNCHANGED <<log, lag, held, run, swap, trim, trimTarget, logStart, consumer, now>>

Next ==
  \/ \E kind \in Kinds : Write(kind)
  \/ Decide \/ Tick \/ CopyStaleMetadata \/ StartConsumer \/ ReadAnywhere
  \/ StartRun \/ RunStep \/ CommitSwap
  \/ \E n \in {1, 2} : Delete(n, meta) \/ Delete(n, stale)
  \/ \E s \in meta.segments : ProposeTrim(s) \/ ProposeRepair(s)
  \/ CommitTrim \/ CommitRepair

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* Properties                                                              *)

Newest == Max({o \in 1..(LastStableOffset - 1) : HasKey(o) /\ ~IsAborted(o)} \union {0})
Value == IF Newest = 0 \/ written[Newest] = "tombstone" THEN 0 ELSE Newest

LatestValueIsRetained == Value >= First(meta) => Value \in Retained(meta)

\* A tombstone is removed only after all the values that it deletes.
NoDeletedValueReappears ==
  \A t \in Offsets("tombstone") \ Retained(meta) :
    \A o \in Retained(meta) : o < t => ~HasKey(o)

NothingAbortedIsRead == (\E o \in Retained(meta) : IsAborted(o)) => HasAbortMarker(meta)

ConsumerSeesLatestValue ==
  consumer.exists /\ consumer.at = LastStableOffset /\ consumer.since = now => consumer.value = Value

NoGapAtEnd == LastStableOffset > First(meta) => LastStableOffset - 1 \in Retained(meta)

\* Each offset stays in a segment whose number is at most that of its original segment.
EpochsAreMonotonic ==
  \A o \in First(meta)..Len(written) : \E s \in meta.segments : s.number <= o /\ s.to >= o

ReplicasExist ==
  HasCopies => \A s \in meta.segments : s.replicas \subseteq Holders(s) /\ Cardinality(s.replicas) >= 2

TrimsAreExact == logStart <= First(meta) /\ First(meta) <= Max({trimTarget, 1})
=============================================================================
