-------------------------- MODULE WalrusProperties --------------------------
(***************************************************************************)
(* The properties of Walrus.tla: invariants, which hold in every state;    *)
(* action properties, which hold in every step; and liveness properties.   *)
(* The .cfg files refer to them by name.                                   *)
(***************************************************************************)
EXTENDS Walrus

SealedSegments == {s \in Segments : s < OpenAt(LastIndex)}

\* The record that the writer of s wrote at a committed position. A resumed single replica may overwrite a position that
\* was not durable, so in that case the record comes from its log.
StreamedAt(s, p) ==
  IF R = 1 THEN log[Leader(s)][s][p]
  ELSE (CHOOSE sent \in streamed[s] : sent[1] = p)[2]
CommittedLog(s) == [p \in 1..committed[s] |-> StreamedAt(s, p)]

DomainConsistency ==
  /\ Len(meta) \in 1..(2 * MaxSegments)
  /\ applied \in [Nodes -> 1..LastIndex]
  /\ \A n \in Nodes : \A s \in Segments :
       /\ durable[n][s] \in 0..Len(log[n][s])
       /\ fence[n][s] \in {"none", "written", "durable"}
       /\ acks[s][n] \in 0..MaxLength
       /\ log[n][s] # <<>> => Exists(s) /\ n \in Replicas(s)
  /\ uncertainUpTo \in [Nodes -> 0..AllSegments]
  /\ barrier \in [Nodes -> 0..MaxSegments]
  /\ lease \in [Nodes -> SUBSET Segments]
  /\ \A n \in Nodes :
       /\ writer[n].seg \in 0..MaxSegments
       /\ writer[n].phase \in {"idle", "open", "closed", "counted"}
       /\ writer[n] # Idle => up[n] /\ Leader(writer[n].seg) = n
       /\ recovery[n].phase \in {"none", "fencing", "copying", "proposed"}
       /\ (recovery[n].seg # 0) <=> (recovery[n].phase # "none")
       /\ recovery[n].seg # 0 => up[n]
  /\ \A s \in Segments : committed[s] \in 0..MaxLength
  /\ \A s \in Segments : Exists(s) => Leader(s) \in Replicas(s)

-----------------------------------------------------------------------------
(* Acknowledged messages.                                                  *)

\* The number of acknowledged messages in s. The model acknowledges every committed message, so this is also the number
\* of committed messages.
AckedOf(s) == Cardinality({a \in acked : a[1] = s})

\* Every proposed seal that can still commit includes all acknowledged messages, unless it reports possible data loss.
\* This stays true for old proposals, because nothing is acknowledged after the count is fixed.
ProposedSealCoversAcked ==
  \A c \in {c \in proposals : c.op = "seal" /\ MatchesState(c)} :
    c.mayHaveLost \/ AckedOf(c.seg) <= c.count

\* Every committed seal includes all acknowledged messages, unless it reports possible data loss.
NoAckedMessageLost ==
  \A s \in SealedSegments : Seal(s).mayHaveLost \/ AckedOf(s) <= Seal(s).count

\* Action property: a writer acknowledges nothing after it has proposed its seal. Any other late acknowledgement is for
\* a message that the seal includes.
NoAckAfterSealProposal ==
  [][\A <<s, p, message>> \in acked' \ acked :
       /\ \A n \in Nodes : ~(writer[n].seg = s /\ writer[n].phase = "counted")
       /\ s \in SealedSegments => Seal(s).mayHaveLost \/ AckedOf(s)' <= Seal(s).count]_vars

\* Each acknowledged message is durable on W disks, minus one for each wiped disk.
AckedIsReplicated ==
  AckBeforeSync \/
  \A <<s, p, message>> \in acked :
    Cardinality({n \in Replicas(s) : durable[n][s] >= p /\ log[n][s][p] = message}) >= W - wipes

\* Sealed messages survive every failure that acknowledged messages survive.
SealedIsReplicated ==
  AckBeforeSync \/
  \A s \in SealedSegments : Seal(s).mayHaveLost \/
    Cardinality({n \in Replicas(s) : durable[n][s] >= Seal(s).length}) >= RecoveryQuorumSize - wipes

\* Acknowledged messages are stored in the order in which they were accepted.
NoAckedMessageReordered ==
  \A <<s, p, message>> \in acked, <<t, q, later>> \in acked :
    message < later => s < t \/ (s = t /\ p < q)

\* No message is stored at two positions.
NoDuplicateMessage ==
  /\ \A <<s, p, message>> \in acked, <<t, q, other>> \in acked : message = other => s = t /\ p = q
  /\ \A n \in Nodes :
       LET locations == {<<s, i>> \in Segments \X (1..MaxLength) :
                           i <= Len(log[n][s]) /\ IsMessage(log[n][s][i])}
       IN Cardinality({log[n][location[1]][location[2]] : location \in locations}) = Cardinality(locations)

\* Messages are numbered in the order in which they were accepted. Every replica preserves this order, also across
\* segments.
MessagesAscend(records) ==
  LET e == MessagesOf(records) IN \A i \in 1..(Len(e) - 1) : e[i] < e[i + 1]
SequentialWriteOrder ==
  \A s \in Segments : streamed[s] # {} =>
    /\ \A n \in Nodes : MessagesAscend(log[n][s])
    /\ \A t \in 1..(s - 1) : \A n \in Nodes :
         \A i \in 1..Min({Len(log[n][t]), Seal(t).length}) : \A sent \in streamed[s] :
           IsMessage(sent[2]) => log[n][t][i] < sent[2]

-----------------------------------------------------------------------------
(* Segments and replicas.                                                  *)

\* A segment never has a second writer, unless it has a single replica that resumes.
SingleWriterPerSegment ==
  \A s \in Segments : opened[s] > 1 => Cardinality(Replicas(s)) = 1

\* No two replicas have different records at the same position.
ReplicasAgree ==
  \A s \in Segments : \A n \in Nodes : \A m \in Nodes \ {n} : \A p \in 1..Min({Len(log[n][s]), Len(log[m][s])}) :
    log[n][s][p] = log[m][s][p]

NoWritesPastOpenSegment ==
  \A s \in Segments : s > OpenAt(LastIndex) =>
    streamed[s] = {} /\ \A n \in Nodes : log[n][s] = <<>> /\ writer[n].seg # s

\* A node that has applied the seal has the sealed log, or a prefix of it while it catches up.
SealedReplicasAreEqual ==
  \A s \in SealedSegments : \A n \in Nodes : HasAppliedSeal(n, s) =>
    /\ Len(log[n][s]) <= Seal(s).length
    /\ Len(log[n][s]) = Seal(s).length => MessageCount(log[n][s]) = Seal(s).count
    /\ \A m \in Nodes :
         HasAppliedSeal(m, s) /\ Len(log[m][s]) = Len(log[n][s]) => log[m][s] = log[n][s]

\* Action property: a replica of a sealed segment only grows, except for crashes and disk loss.
SealedReplicasAreImmutable ==
  [][log' # log => \A s \in SealedSegments : \A n \in Nodes :
       HasAppliedSeal(n, s) /\ up[n] /\ up'[n] =>
         /\ Len(log'[n][s]) >= Len(log[n][s])
         /\ First(log'[n][s], Len(log[n][s])) = log[n][s]]_vars

\* Action property: the metadata log is append-only, so a sealed count never changes.
SealedCountsStable ==
  [][Len(meta') >= Len(meta) /\ First(meta', Len(meta)) = meta]_vars

-----------------------------------------------------------------------------
(* Reads.                                                                  *)

\* The messages of segment s that node n may return. If n has applied the seal, they end at the sealed length. Otherwise
\* they end at a committed length that the writer has reported.
Readable(n, s) ==
  IF ~Rule("ReadsStopAtCommit") THEN MessagesOf(log[n][s])
  ELSE IF HasAppliedSeal(n, s) THEN MessagesOf(First(log[n][s], Min({Seal(s).length, Len(log[n][s])})))
  ELSE MessagesOf(First(log[n][s], Min({committed[s], Len(log[n][s])})))

\* Reads return only committed or sealed messages. If a seal reports possible data loss, a node that has not applied it
\* yet may return more.
ReadsOnlyCommitted ==
  \A s \in Segments : Exists(s) => \A n \in Replicas(s) :
    (s \in SealedSegments /\ Seal(s).mayHaveLost) \/ Len(Readable(n, s)) <= IF s \in SealedSegments THEN Seal(s).count
                           ELSE MessageCount(CommittedLog(s))

\* All nodes return the same messages, so reads are repeatable.
ReadsAgree ==
  \A s \in Segments : Exists(s) =>
    LET readable == [n \in Replicas(s) |-> Readable(n, s)] IN
    \A n, m \in Replicas(s) : \A i \in 1..Min({Len(readable[n]), Len(readable[m])}) :
      readable[n][i] = readable[m][i]

-----------------------------------------------------------------------------
(* The shared cursor.                                                      *)

\* The cursor is at the last committed move of the open segment.
Cursor == CursorAfter(OpenAt(LastIndex), CommittedLog(OpenAt(LastIndex)))

ReadCursorBounds ==
  /\ Cursor \in 0..(Opening(OpenAt(LastIndex)).base + MessageCount(CommittedLog(OpenAt(LastIndex))))
  /\ \A s \in SealedSegments : Seal(s).cursor \in 0..Seal(s).base

AnyLoss == \E s \in SealedSegments : Seal(s).mayHaveLost

\* Action property: the cursor is monotonic, unless a seal reports possible data loss.
CursorIsMonotonic ==
  [][<<meta, committed>>' # <<meta, committed>> => Cursor' >= Cursor \/ AnyLoss']_vars

\* The cursor is past all delivered offsets. This weaker property is for models in which a smaller move may follow a
\* move with an unknown outcome.
CursorIsPastDelivered ==
  AnyLoss \/ \A i \in 1..Len(delivered) : delivered[i] < Cursor

\* No offset is delivered twice. Offsets may be delivered out of order: if a recovery's seal includes a GET's move, the
\* old writer may respond to that GET after the next segment's writer has responded to another one.
AtMostOnceDelivery ==
  AnyLoss \/ \A i, j \in 1..Len(delivered) : i < j => delivered[i] # delivered[j]

\* No offset is skipped: each one was consumed by a GET that either responded or timed out.
NoneSkipped ==
  \A k \in 1..Cursor : \E s \in Segments : \E sent \in streamed[s] :
    IsMove(sent[2]) /\ -sent[2] \in k..(k + MaxGetSize - 1)

-----------------------------------------------------------------------------
(* Liveness, for FairSpec. A model's last segment is never sealed, so      *)
(* these properties exclude its failover.                                  *)

LastLeaderHasFailed == Exists(MaxSegments) /\ LeaderHasFailed(MaxSegments)

\* A full segment is eventually sealed, even if its leader fails.
RolloverProgress ==
  \A s \in 1..(MaxSegments - 1) :
    (\E n \in Nodes : writer[n].seg = s /\ writer[n].phase # "open") ~> (s \in SealedSegments)

\* A failed leader's segment is eventually sealed.
FailoverProgress ==
  \A s \in 1..(MaxSegments - 1) : (Exists(s) /\ LeaderHasFailed(s)) ~> (s \in SealedSegments)

\* After a leader failure, an append eventually succeeds, if the model's bounds allow another one.
AppendProgress ==
  \A s \in 1..(MaxSegments - 1) :
    (s = OpenAt(LastIndex) /\ LeaderHasFailed(s) /\ appended < MaxMessages)
      ~> (LastLeaderHasFailed \/ \E <<t, p, message>> \in acked : t > s)

\* A committed message at the cursor is eventually read.
ReadProgress ==
  \A k \in 0..(MaxCursor - 1) :
    (Cursor = k /\ k < Opening(OpenAt(LastIndex)).base + MessageCount(CommittedLog(OpenAt(LastIndex))))
      ~> (Cursor > k \/ LastLeaderHasFailed)

=============================================================================
