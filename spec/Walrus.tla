------------------------------- MODULE Walrus -------------------------------
(***************************************************************************)
(* The replication protocol for one partition: segments, replicas, seals,  *)
(* the shared cursor, and faults (docs/internals/replication.md).          *)
(*                                                                         *)
(* A state assigns a value to each VARIABLE below. An action is a formula  *)
(* that states when a step is enabled (its guards) and what the step       *)
(* changes (x' is the value of x after the step). TLC starts from Init and *)
(* explores every interleaving that Next allows. The properties are in     *)
(* WalrusProperties.tla. README.md maps the actions to the code.           *)
(*                                                                         *)
(* Fault model: steps are instantaneous, and any step may be delayed       *)
(* indefinitely. A slow node, a stopped node, a lost request and a network *)
(* partition are therefore indistinguishable to other nodes. Requests stay *)
(* in the network once sent (streamed, acks, proposals), so they can       *)
(* arrive late, twice, after the sender has crashed, or never.             *)
(***************************************************************************)
EXTENDS Integers, Sequences, FiniteSets, TLC

CONSTANTS
  Nodes,              \* the set of nodes in the cluster
  ReplicationFactor,  \* number of replicas of each segment
  \* Bounds of the model. The product has no such limits.
  MaxSegments,        \* number of segments; the last one stays open
  MaxMessages,        \* total number of appends
  SegmentLimit,       \* number of messages in a full segment
  MaxCursor,          \* highest offset to which GETs advance the shared cursor
  MaxGetSize,         \* maximum number of messages that one GET returns
  MaxGetTimeouts,     \* number of GETs that time out while their cursor move may still commit
  MaxCrashes,         \* number of crashes (kill -9 or power loss)
  MaxWipes,           \* number of disks that lose all their data
  MaxRecoverers,      \* number of nodes that run a segment recovery concurrently
  MaxAborts,          \* number of recoveries that are aborted although their node is alive
  FirstLeaders,       \* possible leaders of segment 1; one suffices, since nodes are symmetric
  \* Cluster behavior.
  FalseSuspicion,     \* TRUE: a failover may start while the leader is alive
  LeasesLag,          \* TRUE: leases are checked, with a delay. FALSE: leases are ignored
  AckBeforeSync,      \* TRUE: replicas acknowledge records before they are durable (--fsync none)
  Broken              \* the set of disabled rules; {} in a correct model

Rule(name) == name \notin Broken

\* A model may set this to TRUE. Each crash is then a power loss of a busy node, which can't prove where its logs ended.
\* A disk that loses data shows no other sign, so at most a minority may do so.
EndsAreUnproven == FALSE
\* A model may set this to FALSE. Every replica then responds while a recovery waits for it.
WaitMayExpire == TRUE

VARIABLES
  \* Metadata is a single ordered log, which nodes apply with a delay. Raft guarantees the order and is not modeled.
  meta,           \* the sequence of committed commands that had an effect
  applied,        \* applied[n]: number of commands that node n has applied
  proposals,      \* the set of proposed commands; each may arrive any number of times
  \* Disk state. log[n][s] is n's replica of segment s. Only its first durable[n][s] records are guaranteed to survive a
  \* crash.
  log,
  durable,
  fence,          \* fence[n][s]: "none" or "durable" ("written" only if a rule is disabled)
  uncertainUpTo,  \* uncertainUpTo[n]: n is uncertain in all segments up to this one (0: in none)
  \* Process state, which a crash loses.
  up,             \* up[n]: whether n is running
  barrier,        \* barrier[n]: the newest segment when n's process started; it may lead only later ones
  lease,          \* lease[n]: the segments for which n holds a leader lease
  writer,         \* writer[n]: the segment that n writes, and its rollover phase
  recovery,       \* recovery[n]: the segment recovery that n runs, with the fence responses so far
  \* The network between a segment's writer and its replicas.
  streamed,       \* streamed[s]: every <<position, record>> that was ever sent
  acks,           \* acks[s][n]: the highest length that replica n has acknowledged to the current writer of s
  \* History variables: results returned to clients, and counters.
  committed,      \* committed[s]: the number of positions that the writer of s has committed
  acked,          \* the set of acknowledged messages: <<segment, position, message>>
  delivered,      \* the sequence of offsets that GETs have returned
  pendingGet,     \* pendingGet[s]: the position of the waiting GET's cursor move (0: none), and its first offset
  getTimeouts,    \* number of GETs that have timed out
  appended,       \* number of appends so far, which is also the id of the last message
  opened,         \* opened[s]: number of writers that s has had; metadata identifies the last one
  crashes,
  wipes,
  aborts

metadataVars == <<meta, applied, proposals>>
diskVars     == <<log, durable, fence, uncertainUpTo>>
processVars  == <<up, barrier, lease, writer, recovery>>
networkVars  == <<streamed, acks>>
historyVars  == <<committed, acked, delivered, pendingGet, getTimeouts, appended, opened, crashes, wipes, aborts>>
vars == <<metadataVars, diskVars, processVars, networkVars, historyVars>>

Segments == 1..MaxSegments

-----------------------------------------------------------------------------
(* Log records. A message is a positive number: 1, 2, 3 ... The control    *)
(* record that moves the cursor to offset k is the number -k. Positions    *)
(* count both kinds. Offsets and message counts include only messages.     *)

IsMessage(record) == record > 0
IsMove(record)  == record < 0
MoveTo(offset)  == -offset

MessagesOf(records) == SelectSeq(records, IsMessage)
MessageCount(records) == Len(MessagesOf(records))
First(records, n) == SubSeq(records, 1, n)
Max(numbers) == CHOOSE x \in numbers : \A y \in numbers : y <= x
Min(numbers) == CHOOSE x \in numbers : \A y \in numbers : y >= x

-----------------------------------------------------------------------------
(* Metadata. The command "open" opens the first segment (its seg is 0).    *)
(* The "seal" of segment s opens segment s + 1. The parameter k is always  *)
(* the number of commands that a node has applied.                         *)

OpenAt(k) == IF meta[k].op = "begin" THEN meta[k].seg ELSE meta[k].seg + 1
IsSealedAt(s, k) == s < OpenAt(k)
\* Only the seal can follow BeginSeal, so a segment is sealing while BeginSeal is the last command.
IsSealingAt(s, k) == s = OpenAt(k) /\ meta[k].op = "begin"

LastIndex == Len(meta)
Exists(s) == s <= OpenAt(LastIndex)
Opening(s) == IF s = 1 THEN meta[1]
              ELSE meta[CHOOSE i \in 1..LastIndex : meta[i].op = "seal" /\ meta[i].seg = s - 1]
Seal(s) == Opening(s + 1)  \* defined only for a sealed segment

Replicas(s) == Opening(s).replicas
Leader(s) == Opening(s).leader
HasAppliedSeal(n, s) == IsSealedAt(s, applied[n])

R == ReplicationFactor
W == (R \div 2) + 1
\* The recovery quorum. Any set of this many replicas intersects every write quorum W.
RecoveryQuorumSize == R - W + 1

ReplicaSets == {set \in SUBSET Nodes : Cardinality(set) = ReplicationFactor}

\* The cursor after these records of segment s: the last move, or else the segment's initial cursor.
CursorAfter(s, records) ==
  LET moves == SelectSeq(records, IsMove)
  IN IF moves # <<>> THEN -moves[Len(moves)]
     ELSE IF Rule("CursorIsCarriedOver") THEN Opening(s).cursor ELSE 0

-----------------------------------------------------------------------------
Idle == [seg |-> 0, phase |-> "idle"]
NoPendingGet == [position |-> 0, from |-> 0]
NoResponse == [received |-> FALSE, records |-> <<>>, certain |-> FALSE]
NoResponses == [r \in Nodes |-> NoResponse]
\* A recovery first collects fence responses ("fencing"). It then chooses the length and copies the tail ("copying").
\* target: the log to seal. responders: the nodes that responded. holders: the nodes that have all of target.
NotRecovering == [seg |-> 0, phase |-> "none", responses |-> NoResponses, target |-> <<>>,
                  responders |-> {}, holders |-> {}, mayHaveLost |-> FALSE]

Init ==
  /\ \E set \in ReplicaSets : \E leader \in set \intersect FirstLeaders :
       meta = <<[op |-> "open", seg |-> 0, leader |-> leader, replicas |-> set, base |-> 0,
                 cursor |-> 0]>>
  /\ applied = [n \in Nodes |-> 1]
  /\ proposals = {}
  /\ log = [n \in Nodes |-> [s \in Segments |-> <<>>]]
  /\ durable = [n \in Nodes |-> [s \in Segments |-> 0]]
  /\ fence = [n \in Nodes |-> [s \in Segments |-> "none"]]
  /\ uncertainUpTo = [n \in Nodes |-> 0]
  /\ up = [n \in Nodes |-> TRUE]
  /\ barrier = [n \in Nodes |-> 0]
  /\ lease = [n \in Nodes |-> {}]
  /\ writer = [n \in Nodes |-> Idle]
  /\ recovery = [n \in Nodes |-> NotRecovering]
  /\ streamed = [s \in Segments |-> {}]
  /\ acks = [s \in Segments |-> [n \in Nodes |-> 0]]
  /\ committed = [s \in Segments |-> 0]
  /\ acked = {}
  /\ delivered = <<>>
  /\ pendingGet = [s \in Segments |-> NoPendingGet]
  /\ getTimeouts = 0
  /\ appended = 0
  /\ opened = [s \in Segments |-> 0]
  /\ crashes = 0
  /\ wipes = 0
  /\ aborts = 0

-----------------------------------------------------------------------------
(* Metadata: Raft commits commands, and nodes apply them later.            *)

BeginSealCommand(s) == [op |-> "begin", seg |-> s]

\* In the code, the proposer also chooses the next segment's leader and replicas. That choice has no effect before the
\* commit, so the model makes it in CommitSealSegment. allowsSameLeader: the current leader may lead the next segment.
SealCommand(s, by, sealedLog, options) ==
  [op |-> "seal", seg |-> s, by |-> by, run |-> opened[s],
   count |-> MessageCount(sealedLog),
   length |-> Len(sealedLog),  \* in positions, so including control records: the length of every replica's log
   cursor |-> CursorAfter(s, sealedLog),
   allowsSameLeader |-> options.allowsSameLeader,
   mayHaveLost |-> options.mayHaveLost]

\* BeginSeal has an effect only if its segment is open. Afterwards, the leader's own seal is rejected.
CommitBeginSeal(command) ==
  /\ command.op = "begin"
  /\ command.seg = OpenAt(LastIndex) /\ ~IsSealingAt(command.seg, LastIndex)
  /\ meta' = Append(meta, command)
  /\ proposals' = IF Rule("SealChecksSegment")
                  THEN {c \in proposals : c.op = "seal" /\ c.by = "failover"} ELSE proposals

\* SealSegment specifies its segment and the expected state. A recovery's seal requires that the segment is sealing. The
\* leader's own seal requires that the segment is open and still led by the process that proposed the seal. A duplicate
\* command therefore has no effect.
MatchesState(command) ==
  LET s == OpenAt(LastIndex) IN
  Rule("SealChecksSegment") =>
    /\ command.seg = s
    /\ IsSealingAt(s, LastIndex) <=> command.by = "failover"
    /\ Rule("SealChecksWriter") /\ command.by = "leader" => command.run = opened[s]

CommitSealSegment(command) ==
  LET s == OpenAt(LastIndex) IN
  /\ command.op = "seal"
  /\ s < MaxSegments
  /\ MatchesState(command)
  \* The next leader is a node that appears to be alive. The previous leader is chosen again only at a rollover, if
  \* there is no other node, or if it ran the recovery of its own segment.
  /\ \E set \in ReplicaSets :
       \E leader \in IF command.allowsSameLeader \/ set = {Leader(s)} THEN set ELSE set \ {Leader(s)} :
         meta' = Append(meta,
           [op |-> "seal", seg |-> s, count |-> command.count, length |-> command.length,
            cursor |-> command.cursor, leader |-> leader, replicas |-> set,
            base |-> Opening(s).base + command.count, mayHaveLost |-> command.mayHaveLost])
  \* Commands for a sealed segment are always rejected, so they can be dropped here.
  /\ proposals' = IF Rule("SealChecksSegment") THEN {c \in proposals : c.seg > s} ELSE proposals

\* Raft receives a proposal, possibly a duplicate, and commits it.
CommitCommand ==
  /\ \E command \in proposals : CommitBeginSeal(command) \/ CommitSealSegment(command)
  /\ UNCHANGED <<applied, diskVars, processVars, networkVars, historyVars>>

\* Sends a proposal, unless it is already obsolete.
IsObsolete(command) ==
  /\ Rule("SealChecksSegment")
  /\ \/ command.seg < OpenAt(LastIndex)
     \/ IsSealingAt(command.seg, LastIndex) /\ ~(command.op = "seal" /\ command.by = "failover")
Propose(command) ==
  proposals' = IF IsObsolete(command) THEN proposals ELSE proposals \union {command}

\* A writer that has stopped or proposed its seal ignores acknowledgements, so they can be dropped.
AcceptsAcks(n, s) == writer[n].seg = s /\ (writer[n].phase # "counted" \/ ~Rule("CountIsFinal"))
HasWriter(s) == \E n \in Nodes : AcceptsAcks(n, s)
AcksWithoutWriter(n) ==
  [s \in Segments |-> IF \E m \in Nodes \ {n} : AcceptsAcks(m, s) THEN acks[s]
                     ELSE [m \in Nodes |-> 0]]

\* A node that applies a seal truncates its replica to the sealed length.
TruncateSealed(n, s, length) ==
  IF Rule("TailIsTruncated") THEN First(log[n][s], Min({length, Len(log[n][s])})) ELSE log[n][s]

\* In the code, a node removes a fence once a metadata snapshot on its disk contains the seal. The node can then never
\* lose the seal, so the fence has no effect. The model has no snapshots. It retains a fence as long as a restarted
\* process could have older metadata.
FencesAt(n, k) ==
  [s \in Segments |->
    IF IsSealedAt(s, k) /\ (crashes = MaxCrashes \/ ~Rule("FenceRetainedAfterSeal")) THEN "none"
    ELSE fence[n][s]]

\* A node applies the next command. Its writer stops if the segment is sealing or sealed. Its recovery stops if the
\* segment is sealed.
Learn(n) ==
  LET command == meta[applied[n] + 1]
      s == command.seg
  IN
  /\ up[n] /\ applied[n] < LastIndex
  /\ applied' = [applied EXCEPT ![n] = @ + 1]
  /\ writer' = [writer EXCEPT ![n] = IF @.seg = s THEN Idle ELSE @]
  /\ acks' = IF writer[n].seg = s THEN AcksWithoutWriter(n) ELSE acks
  /\ IF command.op = "seal"
     THEN LET truncated == TruncateSealed(n, s, command.length) IN
          /\ log' = [log EXCEPT ![n][s] = truncated]
          /\ durable' = [durable EXCEPT ![n][s] = Min({@, Len(truncated)})]
          /\ recovery' = [recovery EXCEPT ![n] = IF @.seg = s THEN NotRecovering ELSE @]
          /\ fence' = [fence EXCEPT ![n] = FencesAt(n, applied[n] + 1)]
     ELSE UNCHANGED <<log, durable, recovery, fence>>
  /\ UNCHANGED <<meta, proposals, uncertainUpTo, up, barrier, lease, streamed, historyVars>>

\* A node checks its leases every 100 ms and when metadata changes, so a lease can always be stale. A node without
\* contact to a Raft majority has no lease.
RefreshLease(n) ==
  /\ LeasesLag /\ up[n]
  /\ LET s == OpenAt(applied[n])
         led == IF Leader(s) = n /\ ~IsSealingAt(s, applied[n]) THEN {s} ELSE {}
     IN \E held \in {led, {}} : lease[n] # held /\ lease' = [lease EXCEPT ![n] = held]
  /\ UNCHANGED <<metadataVars, diskVars, up, barrier, writer, recovery, networkVars, historyVars>>

-----------------------------------------------------------------------------
(* The append path: the writer, its followers, and the write quorum.       *)

\* A writer never resumes: a process must not write to a segment that existed when the process started. (In the code,
\* metadata records the leader's node epoch, and only that process may write.) The exception is a segment with a single
\* replica, because no other replica can have a conflicting record.
MayLead(n, s) ==
  \/ s > barrier[n]
  \/ Replicas(s) = {n} /\ s >= barrier[n]
  \/ ~Rule("WriterNeverResumes")

\* The leader creates the segment's writer. Before a writer resumes, RegisterNode must record its new node epoch. That
\* is a metadata command, so resuming works only while the segment is open in the committed metadata.
OpenWriter(n) ==
  LET s == OpenAt(applied[n]) IN
  /\ up[n] /\ writer[n] = Idle
  /\ Leader(s) = n /\ ~IsSealingAt(s, applied[n])
  /\ MayLead(n, s)
  /\ opened[s] = 0 \/ (s = OpenAt(LastIndex) /\ ~IsSealingAt(s, LastIndex))
  /\ writer' = [writer EXCEPT ![n] = [seg |-> s, phase |-> "open"]]
  /\ opened' = [opened EXCEPT ![s] = @ + 1]
  /\ pendingGet' = [pendingGet EXCEPT ![s] = NoPendingGet]
  /\ UNCHANGED <<metadataVars, diskVars, up, barrier, lease, recovery, networkVars,
                 committed, acked, delivered, getTimeouts, appended, crashes, wipes, aborts>>

\* An uncertain replica rejects appends to all segments for which it may have lost a fence.
IsCertain(n, s) == s > uncertainUpTo[n]
MayAppend(n, s) ==
  /\ Rule("FenceRejectsAppends") => fence[n][s] = "none"
  /\ Rule("UncertainRejectsAppends") => IsCertain(n, s)

\* The writer appends one record to its local log and streams it to the followers, without waiting for a sync.
Write(n, record) ==
  LET s == writer[n].seg
      position == Len(log[n][s]) + 1
  IN
  /\ up[n] /\ writer[n].phase = "open"
  /\ LeasesLag => s \in lease[n]
  /\ MayAppend(n, s)
  /\ log' = [log EXCEPT ![n][s] = Append(@, record)]
  /\ streamed' = [streamed EXCEPT ![s] = @ \union {<<position, record>>}]
  /\ acks' = IF AckBeforeSync THEN [acks EXCEPT ![s][n] = Max({@, position})] ELSE acks
  /\ UNCHANGED <<metadataVars, durable, fence, uncertainUpTo, up, barrier, lease, recovery,
                 committed, acked, delivered, getTimeouts, opened, crashes, wipes, aborts>>

\* A producer's append. The append that fills a segment closes it, unless it is the model's last segment.
AppendMessage(n) ==
  LET s == writer[n].seg IN
  /\ appended < MaxMessages
  /\ Write(n, appended + 1)
  /\ appended' = appended + 1
  /\ writer' = [writer EXCEPT ![n].phase =
                  IF s < MaxSegments /\ MessageCount(log[n][s]) + 1 >= SegmentLimit THEN "closed"
                  ELSE "open"]
  /\ UNCHANGED pendingGet

\* The committed prefix of s and the partition's high watermark, according to the writer n of s.
CommittedPrefix(n, s) == First(log[n][s], Min({committed[s], Len(log[n][s])}))
HighWatermarkOf(n, s) == Opening(s).base + MessageCount(CommittedPrefix(n, s))

\* A committed message is readable if a running replica has it. In the open segment, the replica must also have learned
\* that the message is committed.
CanRead(offset) ==
  \E s \in Segments : \E n \in Nodes :
    /\ Exists(s) /\ up[n] /\ n \in Replicas(s)
    /\ offset >= Opening(s).base
    /\ IF s < OpenAt(LastIndex) THEN offset < Opening(s).base + Seal(s).count ELSE TRUE
    /\ offset < Opening(s).base + MessageCount(log[n][s])

\* GET reads the messages at the cursor from any replica. It then appends a cursor move as a control record, and
\* responds when that record is committed. Only one GET is pending at a time. The move of a timed-out GET may still
\* commit. The cursor is always at the last committed move.
ConsumeTo(n, to) ==
  LET s == writer[n].seg
      cursor == CursorAfter(s, CommittedPrefix(n, s))
  IN
  /\ writer[n].phase = "open"
  /\ pendingGet[s] = NoPendingGet
  \* A resumed writer of a single replica waits until the moves in its log are committed.
  /\ Replicas(s) = {n} => \A p \in (committed[s] + 1)..Len(log[n][s]) : IsMessage(log[n][s][p])
  /\ cursor < to /\ to <= HighWatermarkOf(n, s) /\ \A offset \in cursor..(to - 1) : CanRead(offset)
  /\ Write(n, MoveTo(to))
  /\ pendingGet' = [pendingGet EXCEPT ![s] = [position |-> Len(log[n][s]) + 1, from |-> cursor]]
  /\ UNCHANGED <<writer, appended>>

Consume(n) ==
  /\ writer[n].phase = "open"
  /\ LET s == writer[n].seg
         cursor == CursorAfter(s, CommittedPrefix(n, s))
     IN \E to \in (cursor + 1)..Min({cursor + MaxGetSize, MaxCursor}) : ConsumeTo(n, to)

\* The pending GET times out with an unknown outcome.
TimeOutGet(n) ==
  /\ writer[n].phase = "open" /\ pendingGet[writer[n].seg] # NoPendingGet /\ getTimeouts < MaxGetTimeouts
  /\ pendingGet' = [pendingGet EXCEPT ![writer[n].seg] = NoPendingGet]
  /\ getTimeouts' = getTimeouts + 1
  /\ UNCHANGED <<metadataVars, diskVars, processVars, networkVars,
                 committed, acked, delivered, appended, opened, crashes, wipes, aborts>>

\* Upper bound on the length of a log.
MaxLength == MaxMessages + MaxCursor + MaxGetTimeouts

\* A streamed record arrives. A replica appends only at its log end, so duplicate and out-of-order records have no
\* effect.
ReplicaAppend(n, s) ==
  /\ up[n] /\ Exists(s) /\ n \in Replicas(s) /\ n # Leader(s)
  /\ ~HasAppliedSeal(n, s)
  /\ MayAppend(n, s)
  /\ \E <<position, record>> \in streamed[s] :
       /\ Rule("AppendAtLogEnd") => position = Len(log[n][s]) + 1
       /\ Len(log[n][s]) < MaxLength
       /\ log' = [log EXCEPT ![n][s] = Append(@, record)]
       /\ acks' = IF AckBeforeSync /\ HasWriter(s)
                  THEN [acks EXCEPT ![s][n] = Max({@, Len(log'[n][s])})] ELSE acks
  /\ UNCHANGED <<metadataVars, durable, fence, uncertainUpTo, processVars, streamed, historyVars>>

\* A fenced replica sends no acknowledgements to the writer. This includes the writer's local replica, which then no
\* longer counts toward the write quorum.
MayAcknowledge(n, s) ==
  /\ HasWriter(s) /\ ~HasAppliedSeal(n, s)
  /\ \/ fence[n][s] = "none"
     \/ ~Rule("NoAckWhenFenced")
     \/ ~Rule("NoSelfAckWhenFenced") /\ writer[n].seg = s
  /\ Rule("UncertainRejectsAppends") => IsCertain(n, s)

\* One group commit on n: the written records of s become durable, and their length is acknowledged. (The code syncs all
\* segments at once. The model has one step per segment.)
CanSync(n, s) ==
  /\ up[n]
  /\ \/ durable[n][s] < Len(log[n][s]) \/ fence[n][s] = "written"
     \/ MayAcknowledge(n, s) /\ acks[s][n] < Len(log[n][s])
Sync(n, s) ==
  /\ CanSync(n, s)
  /\ durable' = [durable EXCEPT ![n][s] = Len(log[n][s])]
  /\ fence' = [fence EXCEPT ![n][s] = IF @ = "written" THEN "durable" ELSE @]
  /\ acks' = IF MayAcknowledge(n, s) THEN [acks EXCEPT ![s][n] = Max({@, Len(log[n][s])})] ELSE acks
  /\ UNCHANGED <<metadataVars, log, uncertainUpTo, processVars, streamed, historyVars>>

AcksNeeded == IF Rule("MajorityBeforeAck") THEN W ELSE W - 1

\* The writer has a write quorum for its next position, and responds to the client.
CanCommit(n) ==
  LET s == writer[n].seg IN
  /\ up[n] /\ s # 0 /\ AcceptsAcks(n, s)
  /\ committed[s] < Len(log[n][s])
  /\ Cardinality({r \in Replicas(s) : acks[s][r] > committed[s]}) >= AcksNeeded
Commit(n) ==
  LET s == writer[n].seg
      p == committed[s] + 1
  IN
  /\ CanCommit(n)
  /\ committed' = [committed EXCEPT ![s] = p]
  /\ LET record == log[n][s][p] IN
     IF IsMessage(record)
     THEN acked' = acked \union {<<s, p, record>>} /\ UNCHANGED <<delivered, pendingGet>>
     ELSE /\ UNCHANGED acked
          /\ IF pendingGet[s].position = p
             THEN /\ delivered' = delivered \o [i \in 1..(-record - pendingGet[s].from) |-> pendingGet[s].from + i - 1]
                  /\ pendingGet' = [pendingGet EXCEPT ![s] = NoPendingGet]
             ELSE UNCHANGED <<delivered, pendingGet>>
  /\ UNCHANGED <<metadataVars, diskVars, processVars, networkVars, getTimeouts, appended, opened, crashes,
                 wipes, aborts>>

-----------------------------------------------------------------------------
(* Rollover. The append that filled the segment has closed it.             *)

\* All accepted appends have committed or timed out. The writer fixes the message count, proposes the seal, and stops
\* acknowledging appends.
ProposeRollover(n) ==
  LET s == writer[n].seg IN
  /\ up[n] /\ writer[n].phase = "closed" /\ s < MaxSegments
  /\ writer' = [writer EXCEPT ![n].phase = "counted"]
  /\ Propose(SealCommand(s, "leader", First(log[n][s], committed[s]),
                         [allowsSameLeader |-> TRUE, mayHaveLost |-> FALSE]))
  /\ acks' = IF Rule("CountIsFinal") THEN [acks EXCEPT ![s] = [m \in Nodes |-> 0]] ELSE acks
  /\ UNCHANGED <<meta, applied, diskVars, up, barrier, lease, recovery, streamed, historyVars>>

-----------------------------------------------------------------------------
(* Failover. Any node may run a segment recovery, and several nodes may    *)
(* run one concurrently.                                                   *)

\* The leader has failed: its process is down, or it has restarted and must not resume.
LeaderHasFailed(s) == ~up[Leader(s)] \/ ~MayLead(Leader(s), s) \/ ~IsCertain(Leader(s), s)

\* Step 1: a node suspects that the leader has failed, and proposes BeginSeal.
StartRecovery(n) ==
  LET s == OpenAt(applied[n]) IN
  /\ up[n] /\ recovery[n].seg = 0 /\ s < MaxSegments
  /\ Cardinality({m \in Nodes : recovery[m].seg # 0}) < MaxRecoverers
  /\ FalseSuspicion \/ LeaderHasFailed(s)
  /\ recovery' = [recovery EXCEPT ![n].seg = s, ![n].phase = "fencing"]
  /\ Propose(BeginSealCommand(s))
  /\ UNCHANGED <<meta, applied, diskVars, up, barrier, lease, writer, networkVars, historyVars>>

\* BeginSeal for s is committed, so a node may have sent fence requests.
IsSealStarted(s) == \E i \in 1..LastIndex : meta[i].op = "begin" /\ meta[i].seg = s

\* Step 2, on the replica: it rejects all further appends, and makes the fence durable before it responds. This is one
\* step, because a crash before the fence is durable is equivalent to a lost request. (With the rule disabled, the
\* replica responds first, and the next Sync makes the fence durable.) The replica also syncs its log, because with
\* --fsync none it may have acknowledged records that are not durable.
AfterFence(r, s) ==
  /\ fence' = IF fence[r][s] # "none" \/ HasAppliedSeal(r, s) THEN fence
              ELSE [fence EXCEPT ![r][s] = IF Rule("FenceIsDurable") THEN "durable" ELSE "written"]
  /\ durable' = IF Rule("FenceSyncsLog") THEN [durable EXCEPT ![r][s] = Len(log[r][s])]
                ELSE durable

\* A fence request arrives, but its response is lost or late.
Fence(r, s) ==
  /\ up[r] /\ Exists(s) /\ r \in Replicas(s) /\ IsSealStarted(s)
  /\ fence[r][s] = "none" /\ ~HasAppliedSeal(r, s)
  /\ AfterFence(r, s)
  /\ UNCHANGED <<metadataVars, log, uncertainUpTo, processVars, networkVars, historyVars>>

Responders(n) == {r \in Nodes : recovery[n].responses[r].received}
CertainResponders(n) == {r \in Responders(n) : recovery[n].responses[r].certain}

\* Step 2, with a response: r's durable log, and whether r is certain. This also covers delayed responses, because the
\* recovering node does nothing else before it decides. A replica that has applied the seal responds too.
HandleFence(n, r) ==
  LET s == recovery[n].seg IN
  /\ recovery[n].phase = "fencing" /\ up[n] /\ up[r]
  /\ s < OpenAt(applied[n]) \/ IsSealingAt(s, applied[n])
  /\ r \in Replicas(s) /\ ~recovery[n].responses[r].received
  /\ AfterFence(r, s)
  /\ recovery' = [recovery EXCEPT ![n].responses[r] =
       [received |-> TRUE, records |-> First(log[r][s], durable'[r][s]),
        certain |-> Rule("QuorumExcludesUncertain") => IsCertain(r, s)]]
  /\ UNCHANGED <<metadataVars, log, uncertainUpTo, up, barrier, lease, writer, networkVars, historyVars>>

ResponsesNeeded == IF Rule("RecoveryQuorum") THEN RecoveryQuorumSize ELSE RecoveryQuorumSize - 1

HasQuorum(n) == Cardinality(CertainResponders(n)) >= ResponsesNeeded

\* The last resort: too many replicas are uncertain for R - W + 1 certain responses. In that case all replicas must
\* respond, and the seal reports possible data loss, unless their ends are merely unproven.
IsLastResort(n) ==
  LET uncertain == Responders(n) \ CertainResponders(n) IN
  /\ Responders(n) = Replicas(recovery[n].seg)
  /\ IF Rule("LastResortWithoutQuorum") THEN R - Cardinality(uncertain) < ResponsesNeeded
     ELSE uncertain = Responders(n)  \* never completes if one replica is certain

\* A presumed seal: the wait for the other replicas has expired, and unproven replicas count toward the quorum.
MayPresume(n) ==
  /\ EndsAreUnproven /\ WaitMayExpire /\ Rule("UnprovenCountsAfterWait")
  /\ Cardinality(Responders(n)) >= ResponsesNeeded

\* Compares two logs by positions, so control records after the last message count too.
IsLonger(a, b) ==
  IF Rule("LengthCountsControlRecords") THEN Len(a) > Len(b) ELSE MessageCount(a) > MessageCount(b)

\* The log to seal is the longest of all responses. Uncertain replicas count here, but not toward the quorum.
Longest(n) ==
  LET responses == {recovery[n].responses[r].records : r \in Responders(n)} IN
  IF Rule("LongestLogWins") THEN {a \in responses : \A b \in responses : ~IsLonger(b, a)}
  ELSE {a \in responses : \A b \in responses : ~IsLonger(a, b)}

\* With the rule disabled, the count comes from a stale committed length instead of the fenced logs.
SealCandidates(n, s) ==
  IF Rule("CountFromFencedLogs") THEN Longest(n)
  ELSE {First(log[n][s], p) : p \in 0..Min({committed[s], Len(log[n][s])})}

\* Step 3: at least a quorum has responded. The node chooses the final length.
Decide(n) ==
  LET s == recovery[n].seg IN
  /\ recovery[n].phase = "fencing" /\ up[n] /\ Responders(n) # {}
  /\ HasQuorum(n) \/ IsLastResort(n) \/ MayPresume(n)
  /\ \E target \in SealCandidates(n, s) :
       recovery' = [recovery EXCEPT ![n] =
         [seg |-> s, phase |-> "copying", target |-> target,
          \* Only Reconsider reads the responses again. Otherwise they would multiply the states.
          responses |-> IF aborts < MaxAborts THEN @.responses ELSE NoResponses,
          responders |-> Responders(n),
          holders |-> {r \in Responders(n) : Len(recovery[n].responses[r].records) >= Len(target)},
          mayHaveLost |-> Rule("LossIsReported") /\ ~HasQuorum(n) /\ ~EndsAreUnproven]]
  /\ UNCHANGED <<metadataVars, diskVars, up, barrier, lease, writer, networkVars, historyVars>>

\* Step 4: a replica that responded receives part of its missing tail and makes it durable. It reports when it has the
\* complete tail. A replica that has applied the seal rejects copies, because another recovery finished first, possibly
\* with a smaller length, and the replica has truncated its tail.
CopyTail(n, r) ==
  LET s == recovery[n].seg
      target == recovery[n].target
  IN
  /\ recovery[n].phase \in {"copying", "proposed"} /\ r \in recovery[n].responders /\ up[n] /\ up[r]
  /\ Rule("TailIsCopied")
  /\ Rule("SealedRejectsCopies") => ~HasAppliedSeal(r, s)
  /\ \E end \in (Len(log[r][s]) + 1)..Len(target) :
       /\ log' = [log EXCEPT ![r][s] = @ \o SubSeq(target, Len(@) + 1, end)]
       /\ durable' = [durable EXCEPT ![r][s] = end]
       /\ recovery' = [recovery EXCEPT ![n].holders = IF end = Len(target) THEN @ \union {r} ELSE @]
  /\ UNCHANGED <<metadataVars, fence, uncertainUpTo, up, barrier, lease, writer, networkVars, historyVars>>

\* Copying is complete when R - W + 1 replicas have the tail durably. The tail must survive every failure that an
\* acknowledged append survives, so a majority of the live replicas is not enough (docs/internals/replication.md).
IsCopied(n) ==
  LET s == recovery[n].seg
      alive == {r \in Replicas(s) : up[r]}
      aliveHolders == {r \in alive : durable[r][s] >= Len(recovery[n].target)}
  IN
  IF ~Rule("TailIsCopied") THEN TRUE
  ELSE IF Rule("TailCopiedToQuorum") THEN Cardinality(recovery[n].holders) >= ResponsesNeeded
  ELSE 2 * Cardinality(aliveHolders) > Cardinality(alive)

\* Step 5: the node proposes the seal. Copies may still arrive afterwards.
ProposeSeal(n) ==
  LET s == recovery[n].seg IN
  /\ recovery[n].phase = "copying" /\ up[n] /\ IsCopied(n)
  /\ Propose(SealCommand(s, "failover", recovery[n].target,
                         [allowsSameLeader |-> n = Leader(s), mayHaveLost |-> recovery[n].mayHaveLost]))
  /\ recovery' = [recovery EXCEPT ![n].phase = "proposed"]
  /\ UNCHANGED <<meta, applied, diskVars, up, barrier, lease, writer, networkVars, historyVars>>

\* The tail can't be copied. The node forgets the longest response, and decides again from the others, which must still
\* be a quorum. Their replicas may have received parts of the old tail since they responded.
Reconsider(n) ==
  /\ recovery[n].phase = "copying" /\ up[n] /\ aborts < MaxAborts
  /\ aborts' = aborts + 1
  /\ \E r \in Responders(n) :
       /\ recovery[n].responses[r].records = recovery[n].target
       /\ Cardinality(CertainResponders(n) \ {r}) >= ResponsesNeeded
       /\ recovery' = [recovery EXCEPT ![n] = [NotRecovering EXCEPT
            !.seg = recovery[n].seg, !.phase = "fencing",
            !.responses = [recovery[n].responses EXCEPT ![r] = NoResponses[r]]]]
  /\ UNCHANGED <<metadataVars, diskVars, up, barrier, lease, writer, networkVars,
                 committed, acked, delivered, pendingGet, getTimeouts, appended, opened, crashes, wipes>>

\* A copy has failed, or the fence requests have timed out. The node aborts its recovery, and any node may retry.
AbortRecovery(n) ==
  /\ up[n] /\ recovery[n].seg # 0 /\ aborts < MaxAborts
  /\ aborts' = aborts + 1
  /\ recovery' = [recovery EXCEPT ![n] = NotRecovering]
  /\ UNCHANGED <<metadataVars, diskVars, up, barrier, lease, writer, networkVars,
                 committed, acked, delivered, pendingGet, getTimeouts, appended, opened, crashes, wipes>>

-----------------------------------------------------------------------------
(* Repair of a sealed segment: a short replica copies its missing records. *)

CatchUp(n, s) ==
  /\ up[n] /\ Exists(s) /\ n \in Replicas(s) /\ HasAppliedSeal(n, s)
  /\ Len(log[n][s]) < Seal(s).length
  /\ \E source \in Replicas(s) \ {n} :
       /\ up[source] /\ durable[source][s] > Len(log[n][s])
       /\ log' = [log EXCEPT ![n][s] = Append(@, log[source][s][Len(@) + 1])]
       /\ durable' = [durable EXCEPT ![n][s] = Len(log'[n][s])]
  /\ UNCHANGED <<metadataVars, fence, uncertainUpTo, processVars, networkVars, historyVars>>

-----------------------------------------------------------------------------
(* Crashes, wiped disks, restarts.                                         *)

AllSegments == MaxSegments + 1  \* the disk was wiped, and the node has not restarted yet

StopProcess(n) ==
  /\ up' = [up EXCEPT ![n] = FALSE]
  /\ writer' = [writer EXCEPT ![n] = Idle]
  /\ recovery' = [recovery EXCEPT ![n] = NotRecovering]
  /\ lease' = [lease EXCEPT ![n] = {}]
  /\ acks' = IF writer[n] = Idle THEN acks ELSE AcksWithoutWriter(n)
  /\ UNCHANGED barrier

\* The process crashes at any point. An arbitrary prefix of the unsynced records survives, and storage recovery makes it
\* durable at the next start. An unsynced fence is lost (it exists only if a rule is disabled).
Crash(n) ==
  /\ up[n] /\ crashes < MaxCrashes
  /\ crashes' = crashes + 1
  /\ StopProcess(n)
  /\ \E retained \in [Segments -> 0..Max({Len(log[n][s]) : s \in Segments})] :
       /\ \A s \in Segments : retained[s] \in durable[n][s]..Len(log[n][s])
       /\ log' = [log EXCEPT ![n] = [s \in Segments |-> First(@[s], retained[s])]]
       /\ durable' = [durable EXCEPT ![n] = retained]
  /\ fence' = [fence EXCEPT ![n] = [s \in Segments |-> IF @[s] = "written" THEN "none" ELSE @[s]]]
  /\ uncertainUpTo' = IF (AckBeforeSync \/ EndsAreUnproven) /\ Rule("UncleanStopIsUncertain")
                      THEN [uncertainUpTo EXCEPT ![n] = AllSegments] ELSE uncertainUpTo
  /\ UNCHANGED <<metadataVars, streamed, committed, acked, delivered, pendingGet, getTimeouts, appended, opened,
                 wipes, aborts>>

\* The disk loses all data, including fences. A corrupt tail is a special case of this.
LoseDisk(n) ==
  /\ wipes < MaxWipes
  /\ wipes' = wipes + 1
  /\ StopProcess(n)
  /\ log' = [log EXCEPT ![n] = [s \in Segments |-> <<>>]]
  /\ durable' = [durable EXCEPT ![n] = [s \in Segments |-> 0]]
  /\ fence' = [fence EXCEPT ![n] = [s \in Segments |-> "none"]]
  /\ uncertainUpTo' = [uncertainUpTo EXCEPT ![n] = AllSegments]
  /\ applied' = [applied EXCEPT ![n] = 1]
  /\ UNCHANGED <<meta, proposals, streamed, committed, acked, delivered, pendingGet, getTimeouts, appended,
                 opened, crashes, aborts>>

\* A process starts. As a follower, it uses the metadata on its disk. That may be older than what the previous process
\* had applied, because Raft's commit index is not always persisted. Before it leads, it reads the current metadata from
\* the cluster, which also registers its node epoch. After data loss, it must also do so before its fence responses
\* count as certain. (With the rule disabled, it uses only its own disk.)
Restart(n) ==
  /\ ~up[n]
  /\ up' = [up EXCEPT ![n] = TRUE]
  /\ \E k \in 1..(IF Rule("RestartReadsMetadata") THEN LastIndex ELSE applied[n]) :
       LET present == IF Rule("RestartReadsMetadata") THEN OpenAt(LastIndex) ELSE OpenAt(k) IN
       /\ applied' = [applied EXCEPT ![n] = k]
       /\ barrier' = [barrier EXCEPT ![n] = present]
       /\ uncertainUpTo' = [uncertainUpTo EXCEPT ![n] =
            IF @ = AllSegments THEN present
            ELSE IF Rule("UncertaintyIsDurable") THEN @ ELSE 0]
       /\ LET truncated == [s \in Segments |-> IF IsSealedAt(s, k) THEN TruncateSealed(n, s, Seal(s).length)
                                               ELSE log[n][s]] IN
          /\ log' = [log EXCEPT ![n] = truncated]
          /\ durable' = [durable EXCEPT ![n] = [s \in Segments |-> Min({@[s], Len(truncated[s])})]]
       /\ fence' = [fence EXCEPT ![n] = FencesAt(n, k)]
  /\ UNCHANGED <<meta, proposals, lease, writer, recovery, networkVars, historyVars>>

-----------------------------------------------------------------------------
Steps(n) ==
  \/ Learn(n) \/ RefreshLease(n)
  \/ OpenWriter(n) \/ AppendMessage(n) \/ Consume(n) \/ TimeOutGet(n) \/ Commit(n) \/ ProposeRollover(n)
  \/ \E s \in Segments : Sync(n, s) \/ ReplicaAppend(n, s) \/ CatchUp(n, s)
  \/ StartRecovery(n) \/ Decide(n) \/ ProposeSeal(n) \/ Reconsider(n) \/ AbortRecovery(n)
  \/ \E r \in Nodes : HandleFence(n, r) \/ CopyTail(n, r)

Next ==
  \/ CommitCommand
  \/ \E n \in Nodes :
       \/ Steps(n)
       \/ \E s \in Segments : Fence(n, s)
       \/ Crash(n) \/ LoseDisk(n) \/ Restart(n)

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* State space reduction. Next allows every interleaving, but most are     *)
(* equivalent. The timing of a step is irrelevant if no other node can     *)
(* observe the step, or if it only enables more steps. ReducedNext takes   *)
(* such steps eagerly, and omits steps without a relevant effect. Each     *)
(* case is justified below.                                                *)

\* 1. BeginSeal commits immediately. A late commit is equivalent to a late StartRecovery.
EagerBegin ==
  /\ R > 1
  /\ \E command \in proposals : command.op = "begin" /\ command.seg = OpenAt(LastIndex)
       /\ ~IsSealingAt(command.seg, LastIndex)
\* 2. All nodes but the leader apply BeginSeal immediately. That only enables their fence requests.
EagerLearn(n) ==
  /\ R > 1 /\ up[n] /\ applied[n] < LastIndex
  /\ LET command == meta[applied[n] + 1] IN command.op = "begin" /\ Leader(command.seg) # n
\* 3. A writer is created immediately. Its first append may still be delayed.
EagerOpen(n) ==
  /\ R > 1 /\ up[n] /\ writer[n] = Idle
  /\ LET s == OpenAt(applied[n]) IN
     /\ Leader(s) = n /\ ~IsSealingAt(s, applied[n]) /\ MayLead(n, s)
     /\ opened[s] = 0 \/ (s = OpenAt(LastIndex) /\ ~IsSealingAt(s, LastIndex))
\* 4. A follower syncs and acknowledges a record immediately. Losing it in a crash is equivalent to receiving it later.
\* The leader's own record has already been streamed, so there this holds only if no further crash is possible.
EagerSync(n, s) ==
  /\ CanSync(n, s)
  /\ Rule("FenceSyncsLog") /\ Rule("FenceIsDurable")
  /\ crashes = MaxCrashes \/ (~AckBeforeSync /\ Leader(s) # n)
\* With --fsync none, no step waits for a sync. A sync would only reduce what a crash can lose.
NeedsSync == ~AckBeforeSync \/ ~Rule("FenceSyncsLog") \/ ~Rule("FenceIsDurable")
\* 5. A recovery proposes its seal immediately. The commit may still be delayed.
EagerSeal(n) == recovery[n].phase = "copying" /\ IsCopied(n)

\* 6. A seal is applied immediately if its segment has no writer and no recovery. The steps that this enables may still
\* be delayed.
HasActor(s) == \E m \in Nodes : AcceptsAcks(m, s) \/ recovery[m].seg = s
EagerLearnSeal(n) ==
  /\ up[n] /\ applied[n] < LastIndex
  /\ LET command == meta[applied[n] + 1] IN ~HasActor(command.seg) /\ IsSealedAt(command.seg, LastIndex)
\* 7. A sealed replica catches up as soon as possible. This cannot hide a violation of SealedIsReplicated, which is
\* already visible when the seal commits.
CanCatchUp(n, s) ==
  /\ up[n] /\ Exists(s) /\ n \in Replicas(s) /\ HasAppliedSeal(n, s)
  /\ Len(log[n][s]) < Seal(s).length
  /\ \E source \in Replicas(s) \ {n} : up[source] /\ durable[source][s] > Len(log[n][s])

\* 8. The crash of a node that has no role and loses no data is equivalent to a slow node. The node may restart with
\* older metadata, but that matters only while the segment has a writer or a recovery.
CrashMatters(n) ==
  \/ AckBeforeSync \/ EndsAreUnproven \/ writer[n] # Idle \/ recovery[n].seg # 0 \/ Leader(OpenAt(LastIndex)) = n
  \/ uncertainUpTo[n] > 0 \/ ~Rule("RestartReadsMetadata") \/ ~Rule("TailCopiedToQuorum")
  \/ \E s \in Segments :
       \/ durable[n][s] < Len(log[n][s]) \/ fence[n][s] = "written"
       \/ HasAppliedSeal(n, s) /\ HasActor(s)

\* 9. A committed record is acknowledged to the client immediately (CanCommit). A late response is equivalent to a late
\* record or a late replica acknowledgement.

\* The steps that may be delayed. Two kinds are omitted:
\* 10. Fence. HandleFence also sets fences, and a fenced replica whose response is lost is equivalent to a slow one.
\* 11. A recovery that starts after the seal. It is equivalent to a slow one that started earlier.
DelayableStep(n) ==
  \/ Learn(n) \/ RefreshLease(n)
  \/ OpenWriter(n) \/ AppendMessage(n) \/ Consume(n) \/ TimeOutGet(n) \/ ProposeRollover(n)
  \/ \E s \in Segments : ReplicaAppend(n, s) \/ (NeedsSync /\ Sync(n, s))
  \/ OpenAt(applied[n]) = OpenAt(LastIndex) /\ StartRecovery(n)
  \/ Decide(n) \/ Reconsider(n) \/ AbortRecovery(n)
  \/ \E r \in Nodes : HandleFence(n, r) \/ CopyTail(n, r)
  \/ LoseDisk(n) \/ Restart(n)

\* The order of eager steps is irrelevant, so an arbitrary one is chosen.
AnyOf(set) == CHOOSE x \in set : TRUE
ReducedSteps(crash) ==
  LET learns == {n \in Nodes : EagerLearn(n) \/ EagerLearnSeal(n)}
      opens == {n \in Nodes : EagerOpen(n)}
      syncs == {<<n, s>> \in Nodes \X Segments : EagerSync(n, s)}
      commits == {n \in Nodes : CanCommit(n)}
      seals == {n \in Nodes : EagerSeal(n)}
      catchUps == {<<n, s>> \in Nodes \X Segments : CanCatchUp(n, s)}
  IN
  IF EagerBegin THEN CommitCommand
  ELSE IF learns # {} THEN Learn(AnyOf(learns))
  ELSE IF opens # {} THEN OpenWriter(AnyOf(opens))
  ELSE IF syncs # {} THEN Sync(AnyOf(syncs)[1], AnyOf(syncs)[2])
  ELSE IF commits # {} THEN Commit(AnyOf(commits))
  ELSE IF seals # {} THEN ProposeSeal(AnyOf(seals))
  ELSE IF catchUps # {} THEN CatchUp(AnyOf(catchUps)[1], AnyOf(catchUps)[2])
  ELSE CommitCommand \/ \E n \in Nodes : DelayableStep(n) \/ (crash[n] /\ Crash(n))

ReducedNext == ReducedSteps([n \in Nodes |-> CrashMatters(n)])
ReducedSpec == Init /\ [][ReducedNext]_vars

-----------------------------------------------------------------------------
(* Fairness: these steps eventually happen if they stay enabled. They are  *)
(* all internal steps of a running node, requests that are retried until   *)
(* they arrive, and client steps. Faults, AbortRecovery and Restart are    *)
(* not fair, so a node may stay down (in FairSpecWithRestarts it           *)
(* eventually restarts). The liveness models have no leases, so all their  *)
(* behaviors are finite. Fairness for some node is therefore equivalent to *)
(* fairness for each node.                                                 *)

Fairness ==
  /\ WF_vars(CommitCommand)
  /\ WF_vars(\E n \in Nodes : Learn(n))
  /\ WF_vars(\E n \in Nodes : OpenWriter(n))
  /\ WF_vars(\E n \in Nodes : AppendMessage(n))
  /\ WF_vars(\E n \in Nodes : Consume(n))
  /\ WF_vars(\E n \in Nodes : \E s \in Segments : ReplicaAppend(n, s))
  /\ WF_vars(\E n \in Nodes : \E s \in Segments : Sync(n, s))
  /\ WF_vars(\E n \in Nodes : Commit(n))
  /\ WF_vars(\E n \in Nodes : ProposeRollover(n))
  /\ WF_vars(\E n \in Nodes : StartRecovery(n))
  /\ WF_vars(\E n, r \in Nodes : HandleFence(n, r))
  /\ WF_vars(\E n \in Nodes : Decide(n))
  /\ WF_vars(\E n, r \in Nodes : CopyTail(n, r))
  /\ WF_vars(\E n \in Nodes : ProposeSeal(n))
  /\ WF_vars(\E n \in Nodes : \E s \in Segments : CatchUp(n, s))

\* Every crash is relevant for liveness: a slow node eventually continues, but a crashed node does not.
LiveNext == ReducedSteps([n \in Nodes |-> TRUE])
FairSpec == Init /\ [][LiveNext]_vars /\ Fairness
FairSpecWithRestarts == FairSpec /\ WF_vars(\E n \in Nodes : Restart(n))
\* Nodes restart only until a majority runs.
FairSpecWithMajority ==
  FairSpec /\ WF_vars(Cardinality({n \in Nodes : up[n]}) < W /\ \E n \in Nodes : Restart(n))

\* All nodes except the leader of segment 1 are interchangeable. Symmetry is unsound for liveness checking, so the
\* liveness models do not use it.
Symmetry == Permutations(Nodes \ FirstLeaders)

=============================================================================
