------------------------------- MODULE Queue -------------------------------
(***************************************************************************)
(* One queue on one partition (server/features/queues/). This module       *)
(* builds on the result of Walrus.tla: a log has a committed prefix, and a *)
(* seal retains that prefix and possibly more. Each state record yields    *)
(* the complete state (QueueLog.tla), so the log is modeled as the last    *)
(* committed record and at most one record in flight.                      *)
(*                                                                         *)
(* Leases and delays may expire at any time, which models clock jumps. A   *)
(* worker's requests may be delayed. The rules listed in Broken are        *)
(* disabled.                                                               *)
(***************************************************************************)
EXTENDS Naturals, FiniteSets

CONSTANTS Messages, Workers, MaxAttempts, MaxLeaderChanges, MaxRedrives, StartsAtLatest, Broken,
          Failures,  \* how an attempt may fail: "disconnect", "delay", "reject". Other values enable more steps:
                     \* "late" and "duplicate" accepts, "return", and "crash" or "throw" for a poison message
          DueTimes,  \* possible due times of a delay. With delay lists, each message starts with one
          HasLists, MaxTrimmed

Offsets == 1..Messages
Rule(rule) == rule \notin Broken
NoWorker == "none"
Poison == IF Failures \cap {"crash", "throw"} = {} THEN {} ELSE {1}
FreeCloses == 1

(* The state of one message. It is "completed" if it is not among the      *)
(* pending messages. For an "archiving" message, `time` counts how often   *)
(* it was dead-lettered, in place of a timestamp. For an "available"       *)
(* message, `holder` is the worker whose lease has expired. That holder    *)
(* and the number of graceful closes are not persisted.                    *)
Entry(state, attempts, holder, time) ==
  [state |-> state, attempts |-> attempts, holder |-> holder, time |-> time, closes |-> 0]
Plain(state) == Entry(state, 0, NoWorker, 0)
Fresh(from) ==
  [started |-> TRUE, redriven |-> {}, lists |-> {}, mark |-> 0, lost |-> {},
   of |-> [o \in Offsets |-> Plain(IF o < from THEN "completed" ELSE "available")]]
NoRecord == [Fresh(1) EXCEPT !.started = FALSE]

(* A delay list is a set of items, whose keys are ordered by due time and  *)
(* then by offset. The mark is the key of the last item that was removed.  *)
Item(o, time, attempts) == [offset |-> o, key |-> time * (Messages + 1) + o, attempts |-> attempts]
Remaining(list, mark) == {item \in list : item.key > mark}
Listed(record) == {item.offset : item \in Remaining(UNION record.lists, record.mark)}
NoMerge == [sources |-> {}, items |-> {}]

VARIABLES
  end,            \* number of messages in the log
  memory,         \* the leader's in-memory state
  committed,      \* the last committed state record
  inFlight,       \* the state record in flight, or NoRecord
  pendingAcks,    \* accepts without a response: <<waiting for the next record, in the record in flight>>
  deadLetters,    \* committed dead letters: <<offset, time>>
  leaderChanges,  \* number of leader changes
  inherited,      \* whether the last record is in a sealed segment
  trimmed,        \* number of deleted messages
  merge,          \* the merged list that the leader is building, and its source lists
  unwritten,      \* lists that a committed record refers to, but that are not in the log
  \* The remaining variables are history variables for the properties.
  holding,        \* <<worker, offset>>: leases that workers rely on
  confirmed,      \* messages whose accept was confirmed to the worker
  accepted,       \* messages that a worker has processed
  deadLettered,   \* deadLettered[o]: how often o was dead-lettered
  failures,       \* failures[o]: failed attempts of o under this leader since its last redrive
  notDue,         \* messages whose committed delay has not expired
  first           \* the first message that was delivered to any worker; 0: none

vars == <<end, memory, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited,
          trimmed, merge, unwritten, holding, confirmed, accepted, deadLettered, failures, notDue, first>>
storageVars == <<trimmed, merge, unwritten>>
history == <<holding, confirmed, accepted, deadLettered, failures, notDue, first>>

Init ==
  /\ end = 1 /\ memory = NoRecord /\ committed = NoRecord /\ inFlight = NoRecord
  /\ pendingAcks = <<{}, {}>> /\ deadLetters = {} /\ leaderChanges = 0 /\ inherited = FALSE
  /\ trimmed = 0 /\ merge = NoMerge /\ unwritten = {}
  /\ holding = {} /\ confirmed = {} /\ accepted = {} /\ notDue = {} /\ first = 0
  /\ deadLettered = [o \in Offsets |-> 0] /\ failures = [o \in Offsets |-> 0]

StateOf(o) == memory.of[o].state
IsCompleted(o) == StateOf(o) = "completed" /\ o \notin Listed(memory)
Set(o, entry) == memory' = [memory EXCEPT !.of[o] = entry]

(* A state record contains leases only when leadership is transferred.     *)
Stored(withLeases) ==
  [memory EXCEPT !.lists = IF Rule("MoveIsOneRecord") THEN @ ELSE @ \cap committed.lists,
                 !.of = [o \in Offsets |->
    LET e == [memory.of[o] EXCEPT !.closes = 0, !.holder = IF StateOf(o) = "acquired" THEN @ ELSE NoWorker] IN
    CASE e.state = "acquired" /\ ~withLeases ->
           IF Rule("AcquiredIsPersisted") THEN Entry("available", e.attempts, NoWorker, 0) ELSE Plain("completed")
      [] e.state = "delayed" /\ ~Rule("DueTimesArePersisted") -> [e EXCEPT !.state = "available"]
      [] OTHER -> e]]

Produce ==
  /\ end < Messages /\ end' = end + 1
  /\ UNCHANGED <<memory, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited, storageVars, history>>

Start ==
  /\ ~memory.started
  /\ IF HasLists
       THEN \E times \in [Offsets -> DueTimes] :
              memory' = [Fresh(1) EXCEPT !.of = [o \in Offsets |-> Entry("delayed", 0, NoWorker, times[o])]]
       ELSE memory' = Fresh(IF StartsAtLatest THEN end + 1 ELSE 1)
  /\ UNCHANGED <<end, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited, storageVars, history>>

HoldsLease(w, o) == StateOf(o) = "acquired" /\ memory.of[o].holder = w
HeldBy(w) == {o \in Offsets : HoldsLease(w, o)}

(* True for a retry on its last attempt, and for a message whose next      *)
(* close counts as an attempt. All the messages that a worker holds        *)
(* represent one delivery.                                                 *)
NeedsIsolation(o) ==
  LET e == memory.of[o] IN (e.attempts > 0 /\ e.attempts + 1 >= MaxAttempts) \/ e.closes >= FreeCloses

Acquire(w, o) ==
  /\ Rule("LastAttemptIsAlone") /\ HeldBy(w) # {} => \A p \in HeldBy(w) \cup {o} : ~NeedsIsolation(p)
  /\ memory.started /\ o \in (trimmed + 1)..end /\ StateOf(o) = "available"
  /\ StartsAtLatest /\ Rule("StartIsCommitted") => committed.started
  /\ Set(o, [memory.of[o] EXCEPT !.state = "acquired", !.holder = w])
  /\ holding' = holding \cup {<<w, o>>}
  /\ first' = IF first = 0 THEN o ELSE first
  /\ UNCHANGED <<end, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited, storageVars,
                 confirmed, accepted, deadLettered, failures, notDue>>

IsLate(w, o) ==
  /\ "late" \in Failures
  /\ \/ StateOf(o) = "available" /\ memory.of[o].holder = w
     \/ ~Rule("LateAcceptOnlyIfAvailable") /\ StateOf(o) = "acquired" /\ memory.of[o].attempts > 0

(* A duplicate accept. The leader does not record which worker accepted a  *)
(* completed message.                                                      *)
IsDuplicate(o) ==
  /\ "duplicate" \in Failures /\ memory.started /\ IsCompleted(o)
  /\ Rule("DoneIsFinal") => \A deadLetter \in deadLetters \ memory.redriven : deadLetter[1] # o

Accept(w, o) ==
  /\ o \notin Poison /\ (HoldsLease(w, o) \/ IsLate(w, o) \/ IsDuplicate(o)) /\ Set(o, Plain("completed"))
  /\ holding' = holding \ {<<w, o>>} /\ accepted' = IF IsCompleted(o) THEN accepted ELSE accepted \cup {o}
  /\ IF Rule("RespondAfterCommit")
       THEN pendingAcks' = <<pendingAcks[1] \cup {o}, pendingAcks[2]>> /\ confirmed' = confirmed
       ELSE pendingAcks' = pendingAcks /\ confirmed' = confirmed \cup {o}
  /\ UNCHANGED <<end, committed, inFlight, deadLetters, leaderChanges, inherited, storageVars,
                 deadLettered, failures, notDue, first>>

(* A release, a reject, a lease expiry, or a worker disconnect.            *)
Fail(w, o, how, time) ==
  /\ HoldsLease(w, o) /\ how \in {"disconnect", "delay", "reject"}
  /\ LET counts == how # "disconnect" \/ Rule("DisconnectCountsAsAttempt")
         attempts == memory.of[o].attempts + IF counts THEN 1 ELSE 0
         isArchived == how = "reject" \/ attempts >= MaxAttempts
     IN /\ Set(o, IF isArchived THEN Entry("archiving", 0, NoWorker, deadLettered[o] + 1)
                  ELSE IF how = "delay" THEN Entry("delayed", attempts, NoWorker, time)
                  ELSE Entry("available", attempts, IF "late" \in Failures THEN w ELSE NoWorker, 0))
        /\ deadLettered' = [deadLettered EXCEPT ![o] = IF isArchived THEN @ + 1 ELSE @]
  /\ failures' = [failures EXCEPT ![o] = @ + 1]
  /\ holding' = holding \ {<<w, o>>}
  /\ UNCHANGED <<end, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited, storageVars,
                 confirmed, accepted, notDue, first>>

(* Ends the leases of `ended`. Those in `counted` use up an attempt.       *)
EndLeases(w, ended, counted, closes) ==
  LET archiving == {o \in counted : memory.of[o].attempts + 1 >= MaxAttempts}
      entry(o) == IF o \in archiving THEN Entry("archiving", 0, NoWorker, deadLettered[o] + 1)
                  ELSE [memory.of[o] EXCEPT !.state = "available", !.holder = NoWorker,
                                            !.attempts = IF o \in counted THEN @ + 1 ELSE @,
                                            !.closes = IF @ < FreeCloses THEN @ + closes ELSE @]
  IN /\ memory' = [memory EXCEPT !.of = [o \in Offsets |-> IF o \in ended THEN entry(o) ELSE @[o]]]
     /\ deadLettered' = [o \in Offsets |-> IF o \in archiving THEN deadLettered[o] + 1 ELSE deadLettered[o]]
     /\ holding' = holding \ ({w} \X ended)
     /\ UNCHANGED <<end, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited, storageVars,
                    confirmed, accepted, notDue, first>>

(* The worker has not started the message, or the response was never sent. *)
Return(w, o) ==
  /\ "return" \in Failures /\ HoldsLease(w, o) /\ UNCHANGED failures
  /\ EndLeases(w, {o}, IF Rule("ReturnIsFree") THEN {} ELSE {o}, 0)

(* A poison message crashes its worker, or makes the worker close its      *)
(* session gracefully.                                                     *)
Poisoned(w, how) ==
  LET held == HeldBy(w)
      spent == {o \in held : Rule("ClosesAreBounded") /\ memory.of[o].closes >= FreeCloses}
  IN /\ held \cap Poison # {}
     /\ failures' = [o \in Offsets |-> IF o \in held \cap Poison THEN failures[o] + 1 ELSE failures[o]]
     /\ IF how = "crash" THEN EndLeases(w, held, held, 0) ELSE EndLeases(w, held, spent, 1)

Due(o) ==
  /\ StateOf(o) = "delayed" /\ Set(o, [memory.of[o] EXCEPT !.state = "available", !.time = 0])
  /\ notDue' = notDue \ {o}
  /\ UNCHANGED <<end, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited, storageVars,
                 holding, confirmed, accepted, deadLettered, failures, first>>

(* Moves the delayed pending messages into a new delay list.               *)
AddList ==
  LET delayed == {o \in 1..end : StateOf(o) = "delayed"}
      acquired == {o \in Offsets : StateOf(o) = "acquired"}
      earliest == IF Rule("DueTimeAfterMark") THEN memory.mark \div (Messages + 1) + 1 ELSE 0
      timeOf(o) == IF memory.of[o].time < earliest THEN earliest ELSE memory.of[o].time
      list == {Item(o, timeOf(o), memory.of[o].attempts) :
                 o \in delayed \cup IF Rule("AcquiredIsNotListed") THEN {} ELSE acquired}
      pending == [o \in Offsets |->
                    IF o \in delayed THEN Plain("completed")
                    ELSE IF o \in acquired /\ ~Rule("ListsPreserveLeases") THEN Plain("available") ELSE memory.of[o]]
  IN /\ HasLists /\ memory.started /\ delayed # {}
     /\ memory' = [memory EXCEPT !.of = pending, !.lists = @ \cup {list}]
     /\ UNCHANGED <<end, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited, storageVars, history>>

(* Sets the lists. A queue without lists has no mark.                      *)
WithLists(record, lists) == [record EXCEPT !.lists = lists, !.mark = IF lists = {} THEN 0 ELSE @]

(* The first remaining item becomes a pending message, and the mark        *)
(* advances to its key.                                                    *)
Pull(list, item) ==
  LET o == item.offset
      lists == {other \in memory.lists : Remaining(other, item.key) # {}}
      candidates == IF Rule("ListsHaveOneOrder") THEN UNION memory.lists ELSE list
      pendingEntry == IF StateOf(o) = "completed" THEN Entry("available", item.attempts, NoWorker, 0) ELSE memory.of[o]
      sources == merge.sources \cap lists
  IN /\ \A other \in Remaining(candidates, memory.mark) : item.key <= other.key
     /\ memory' = WithLists([memory EXCEPT !.of[o] = pendingEntry, !.mark = item.key], lists)
     /\ merge' = IF sources = {} THEN NoMerge ELSE [merge EXCEPT !.sources = sources]
     /\ notDue' = notDue \ {o}
     /\ UNCHANGED <<end, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited, trimmed, unwritten,
                    holding, confirmed, accepted, deadLettered, failures, first>>

StartMerge ==
  /\ merge = NoMerge /\ Cardinality(memory.lists) > 1
  /\ merge' = [sources |-> memory.lists, items |-> Remaining(UNION memory.lists, memory.mark)]
  /\ UNCHANGED <<end, memory, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited,
                 trimmed, unwritten, history>>

FinishMerge ==
  /\ merge # NoMerge /\ merge' = NoMerge
  /\ memory' = [memory EXCEPT !.lists = (@ \ merge.sources) \cup {merge.items},
                              !.mark = IF Rule("OneMarkForAll") THEN @ ELSE 0]
  /\ UNCHANGED <<end, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited,
                 trimmed, unwritten, history>>

(* Retention deletes the oldest message.                                   *)
Delete ==
  /\ trimmed < MaxTrimmed /\ trimmed < end /\ trimmed' = trimmed + 1
  /\ UNCHANGED <<end, memory, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited,
                 merge, unwritten, history>>

Skip(o) ==
  /\ memory.started /\ o <= trimmed /\ StateOf(o) \in {"available", "delayed"}
  /\ memory' = [memory EXCEPT !.of[o] = Plain("completed"), !.lost = @ \cup {o}]
  /\ UNCHANGED <<end, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited, storageVars, history>>

(* The segment that contains a list is deleted, after a trim has deleted   *)
(* the list's messages. A sealed segment with a list must not be dropped   *)
(* merely because it has no messages.                                      *)
DropList(list) ==
  LET offsets == {item.offset : item \in Remaining(list, memory.mark)} IN
  /\ list \in committed.lists
  /\ offsets \subseteq 1..trimmed \/ (inherited /\ ~Rule("ListsAreRetained"))
  /\ memory' = WithLists([memory EXCEPT !.lost = @ \cup offsets], memory.lists \ {list})
  /\ merge' = IF list \in merge.sources THEN NoMerge ELSE merge
  /\ UNCHANGED <<end, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited,
                 trimmed, unwritten, history>>

(* The id of a dead letter. The dead-letter topic discards a second        *)
(* message with the same id as a duplicate.                                *)
DeadLetterOf(o) == <<o, IF Rule("DeadLetterIdHasTime") THEN memory.of[o].time ELSE 1>>

WriteDeadLetter(o) ==
  /\ StateOf(o) = "archiving" /\ committed.of[o] = memory.of[o]
  /\ deadLetters' = deadLetters \cup {DeadLetterOf(o)}
  /\ UNCHANGED <<end, memory, committed, inFlight, pendingAcks, leaderChanges, inherited, storageVars, history>>

Archive(o) ==
  /\ StateOf(o) = "archiving"
  /\ Rule("DeadLetterBeforeArchive") => DeadLetterOf(o) \in deadLetters
  /\ Set(o, Plain("completed"))
  /\ UNCHANGED <<end, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited, storageVars, history>>

Redrive(deadLetter) ==
  LET o == deadLetter[1] IN
  /\ memory.started /\ deadLetter \notin memory.redriven
  /\ Cardinality(memory.redriven) < MaxRedrives
  /\ Rule("RedriveWaitsForArchive") => StateOf(o) # "archiving"
  /\ memory' = [memory EXCEPT !.redriven = @ \cup {deadLetter},
                              !.of[o] = IF @.state = "completed" THEN Plain("available") ELSE @]
  /\ failures' = [failures EXCEPT ![o] = IF StateOf(o) = "completed" THEN 0 ELSE @]
  /\ UNCHANGED <<end, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited, storageVars,
                 holding, confirmed, accepted, deadLettered, notDue, first>>

Write ==
  /\ memory.started /\ ~inFlight.started /\ (Stored(FALSE) # committed \/ pendingAcks[1] # {} \/ inherited)
  /\ inFlight' = Stored(FALSE) /\ pendingAcks' = <<{}, pendingAcks[1]>>
  /\ UNCHANGED <<end, memory, committed, deadLetters, leaderChanges, inherited, storageVars, history>>

Commit ==
  /\ inFlight.started /\ committed' = inFlight /\ inFlight' = NoRecord /\ inherited' = FALSE
  /\ confirmed' = confirmed \cup pendingAcks[2] /\ pendingAcks' = <<pendingAcks[1], {}>>
  /\ notDue' = {o \in Offsets : StateOf(o) = "delayed" /\ inFlight.of[o] = Stored(FALSE).of[o]}
                \cup (Listed(memory) \cap Listed(inFlight))
  /\ unwritten' = IF Rule("ListIsInOneAppend") THEN {} ELSE inFlight.lists \ committed.lists
  /\ UNCHANGED <<end, memory, deadLetters, leaderChanges, trimmed, merge,
                 holding, accepted, deadLettered, failures, first>>

NextLeader(record) ==
  /\ leaderChanges < MaxLeaderChanges /\ leaderChanges' = leaderChanges + 1
  /\ memory' = [record EXCEPT !.lists = @ \ unwritten] /\ merge' = NoMerge /\ unwritten' = {}
  /\ committed' = record /\ inFlight' = NoRecord /\ inherited' = record.started
  /\ pendingAcks' = <<{}, {}>> /\ failures' = [o \in Offsets |-> 0]
  /\ notDue' = {o \in notDue : record = committed \/ record.of[o].state = "delayed" \/ o \in Listed(record)}
  /\ UNCHANGED <<end, deadLetters, trimmed, confirmed, accepted, deadLettered, first>>

(* The seal may retain the record that was in flight.                      *)
Failover ==
  /\ \E record \in {committed, IF inFlight.started THEN inFlight ELSE committed} :
       /\ NextLeader(record)
       /\ holding' = {}

TransferLeadership ==
  /\ memory.started /\ NextLeader(Stored(Rule("LeasesAreTransferred"))) /\ UNCHANGED holding

(* The old leader delivers messages that were available when it closed its *)
(* segment.                                                                *)
AcquireFromClosed(w, o) ==
  /\ ~Rule("NoDeliveryAfterClose") /\ inherited /\ o <= end /\ committed.of[o].state = "available"
  /\ holding' = holding \cup {<<w, o>>}
  /\ UNCHANGED <<end, memory, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited, storageVars,
                 confirmed, accepted, deadLettered, failures, notDue, first>>

(* The topic is deleted and recreated with other messages. With the rule   *)
(* enabled, this is equivalent to Init: the new queue has a different id,  *)
(* and finds no state record.                                              *)
Recreate ==
  /\ ~Rule("QueueIdIsUnique") /\ accepted' = {} /\ confirmed' = {} /\ holding' = {}
  /\ UNCHANGED <<end, memory, committed, inFlight, pendingAcks, deadLetters, leaderChanges, inherited, storageVars,
                 deadLettered, failures, notDue, first>>

(* Retention or compaction removes the sealed segment that contains the    *)
(* last state record.                                                      *)
Trim ==
  /\ inherited /\ ~Rule("RecordIsRetained")
  /\ committed' = NoRecord /\ inherited' = FALSE
  /\ UNCHANGED <<end, memory, inFlight, pendingAcks, deadLetters, leaderChanges, storageVars, history>>

Serve ==
  \/ Start \/ Write \/ Commit \/ AddList \/ StartMerge \/ FinishMerge
  \/ \E o \in Offsets : Due(o) \/ WriteDeadLetter(o) \/ Archive(o) \/ Skip(o)
  \/ \E list \in memory.lists : DropList(list) \/ \E item \in Remaining(list, memory.mark) : Pull(list, item)
  \/ \E w \in Workers, o \in Offsets :
       Acquire(w, o) \/ Accept(w, o) \/ \E how \in Failures, time \in DueTimes : Fail(w, o, how, time)
  \/ \E w \in Workers, how \in Failures \cap {"crash", "throw"} : Poisoned(w, how)

Next ==
  \/ \E w \in Workers, o \in Offsets : Return(w, o)
  \/ Serve \/ Produce \/ Failover \/ TransferLeadership \/ Trim \/ Delete \/ Recreate
  \/ \E deadLetter \in deadLetters : Redrive(deadLetter)
  \/ \E w \in Workers, o \in Offsets : AcquireFromClosed(w, o)

Spec == Init /\ [][Next]_vars /\ WF_vars(Serve)

-----------------------------------------------------------------------------
LeasesAreExclusive == \A a, b \in holding : a[2] = b[2] => a = b

NoRedeliveryAfterAccept == \A lease \in holding : lease[2] \notin confirmed

(* Each completed message was processed, has a dead letter that can still  *)
(* be redriven, or was deleted and counted as lost. For a queue that       *)
(* starts at the latest offset, this applies from its first delivery.      *)
NothingIsLost ==
  \A o \in Offsets :
    memory.started /\ IsCompleted(o) /\ (StartsAtLatest => first # 0 /\ o >= first) =>
      \/ o \in accepted \/ (o <= trimmed /\ o \in memory.lost)
      \/ \E deadLetter \in deadLetters \ memory.redriven : deadLetter[1] = o

NoEarlyDelivery == \A lease \in holding : lease[2] \notin notDue

AttemptsAreBounded ==
  \A o \in Offsets : failures[o] <= MaxAttempts + IF "throw" \in Failures THEN FreeCloses ELSE 0

(* Only for models in which all failed attempts are due to poison          *)
(* messages.                                                               *)
OnlyPoisonIsDeadLettered == \A o \in Offsets \ Poison : deadLettered[o] = 0

AllAreCompleted == <>[](memory.started /\ \A o \in 1..end : IsCompleted(o))
=============================================================================
