------------------------------- MODULE Queue -------------------------------
(***************************************************************************)
(* One queue in one partition (server/features/queues). It begins where Walrus.tla  *)
(* ends: a log has a committed prefix, and a seal keeps this and any part  *)
(* of the rest. Each record yields the whole state (QueueLog.tla), so the  *)
(* log is the last committed record and one that is on its way.            *)
(*                                                                         *)
(* Leases and delays end at any moment, so clocks may jump. What a worker  *)
(* says may arrive at any later time. Each name in Broken switches one     *)
(* rule off.                                                               *)
(***************************************************************************)
EXTENDS Naturals, FiniteSets

CONSTANTS Jobs, Workers, MaxAttempts, MaxChanges, MaxSendBacks, BeginsAtEnd, Broken,
          Failures,  \* how an attempt may fail: some of "left", "delay", "reject". More names add steps:
                     \* "late" and "repeat" for accepts, "return", and "crash" or "throw" for a poison job
          Dates,     \* what a delay may end at. With lists, each message begins with one
          HasLists, MaxTrimmed

Offsets == 1..Jobs
Keeps(rule) == rule \notin Broken
Nobody == "nobody"
Poison == IF Failures \cap {"crash", "throw"} = {} THEN {} ELSE {1}
FreeCloses == 1

(* What the runs say of one message: "finished" if it is in none. A dying  *)
(* one has the number of its death, which stands for the date. The holder  *)
(* of a waiting one is the worker whose lease has lapsed. That holder and  *)
(* the number of orderly closes are only in memory.                        *)
Entry(state, attempts, holder, date) ==
  [state |-> state, attempts |-> attempts, holder |-> holder, date |-> date, closes |-> 0]
Plain(state) == Entry(state, 0, Nobody, 0)
Fresh(from) ==
  [begun |-> TRUE, sentBack |-> {}, lists |-> {}, mark |-> 0, lost |-> {},
   of |-> [o \in Offsets |-> Plain(IF o < from THEN "finished" ELSE "waiting")]]
NoRecord == [Fresh(1) EXCEPT !.begun = FALSE]

(* A list is a set of items. Their keys are in the order of date and       *)
(* offset, and the mark is such a key.                                     *)
Item(o, date, attempts) == [offset |-> o, key |-> date * (Jobs + 1) + o, attempts |-> attempts]
Left(list, mark) == {item \in list : item.key > mark}
Listed(record) == {item.offset : item \in Left(UNION record.lists, record.mark)}
NoMerge == [sources |-> {}, items |-> {}]

VARIABLES
  end,        \* messages in the log
  memory,     \* the leader's state
  committed,  \* the last committed record
  flying,     \* the record on its way, or NoRecord
  answers,    \* accepted messages: <<waiting for the next record, in the one on its way>>
  letters,    \* dead letters that are committed: <<offset, death>>
  changes,    \* how often the leader has changed
  inherited,  \* the last record is in a sealed segment
  trimmed,    \* messages that were deleted
  merge,      \* the list that the leader is making, and those that it replaces
  unwritten,  \* lists that a committed record names, and the log lacks
  \* The rest is history, for the properties.
  holding,    \* <<worker, offset>>: leases that workers rely on
  told,       \* messages whose worker was told that they are finished
  accepted,   \* messages that a worker has done
  deaths,     \* how often each has died
  failures,   \* its attempts under this leader, since it was sent back
  later,      \* messages whose committed delay isn't over
  first       \* the first message that any worker has got; 0: none

vars == <<end, memory, committed, flying, answers, letters, changes, inherited, trimmed, merge, unwritten,
          holding, told, accepted, deaths, failures, later, first>>
aside == <<trimmed, merge, unwritten>>
history == <<holding, told, accepted, deaths, failures, later, first>>

Init ==
  /\ end = 1 /\ memory = NoRecord /\ committed = NoRecord /\ flying = NoRecord
  /\ answers = <<{}, {}>> /\ letters = {} /\ changes = 0 /\ inherited = FALSE
  /\ trimmed = 0 /\ merge = NoMerge /\ unwritten = {}
  /\ holding = {} /\ told = {} /\ accepted = {} /\ later = {} /\ first = 0
  /\ deaths = [o \in Offsets |-> 0] /\ failures = [o \in Offsets |-> 0]

StateOf(o) == memory.of[o].state
IsFinished(o) == StateOf(o) = "finished" /\ o \notin Listed(memory)
Set(o, entry) == memory' = [memory EXCEPT !.of[o] = entry]

(* A record has no leases, unless the leader hands over.                   *)
Stored(withLeases) ==
  [memory EXCEPT !.lists = IF Keeps("MoveIsOneRecord") THEN @ ELSE @ \cap committed.lists,
                 !.of = [o \in Offsets |->
    LET e == [memory.of[o] EXCEPT !.closes = 0, !.holder = IF StateOf(o) = "taken" THEN @ ELSE Nobody] IN
    CASE e.state = "taken" /\ ~withLeases ->
           IF Keeps("TakenIsRecorded") THEN Entry("waiting", e.attempts, Nobody, 0) ELSE Plain("finished")
      [] e.state = "delayed" /\ ~Keeps("DatesAreStored") -> [e EXCEPT !.state = "waiting"]
      [] OTHER -> e]]

Produce ==
  /\ end < Jobs /\ end' = end + 1
  /\ UNCHANGED <<memory, committed, flying, answers, letters, changes, inherited, aside, history>>

Begin ==
  /\ ~memory.begun
  /\ IF HasLists
       THEN \E dates \in [Offsets -> Dates] :
              memory' = [Fresh(1) EXCEPT !.of = [o \in Offsets |-> Entry("delayed", 0, Nobody, dates[o])]]
       ELSE memory' = Fresh(IF BeginsAtEnd THEN end + 1 ELSE 1)
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, aside, history>>

Holds(w, o) == StateOf(o) = "taken" /\ memory.of[o].holder = w
HeldBy(w) == {o \in Offsets : Holds(w, o)}

(* A retry on its last attempt, or a job whose next close counts. All that *)
(* a worker holds stands for one delivery.                                 *)
NeedsIsolation(o) ==
  LET e == memory.of[o] IN (e.attempts > 0 /\ e.attempts + 1 >= MaxAttempts) \/ e.closes >= FreeCloses

Take(w, o) ==
  /\ Keeps("LastAttemptIsAlone") /\ HeldBy(w) # {} => \A p \in HeldBy(w) \cup {o} : ~NeedsIsolation(p)
  /\ memory.begun /\ o \in (trimmed + 1)..end /\ StateOf(o) = "waiting"
  /\ BeginsAtEnd /\ Keeps("StartIsCommitted") => committed.begun
  /\ Set(o, [memory.of[o] EXCEPT !.state = "taken", !.holder = w])
  /\ holding' = holding \cup {<<w, o>>}
  /\ first' = IF first = 0 THEN o ELSE first
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, aside,
                 told, accepted, deaths, failures, later>>

IsLate(w, o) ==
  /\ "late" \in Failures
  /\ \/ StateOf(o) = "waiting" /\ memory.of[o].holder = w
     \/ ~Keeps("LateOnlyIfWaiting") /\ StateOf(o) = "taken" /\ memory.of[o].attempts > 0

(* The leader doesn't know who has accepted a finished job.                *)
IsRepeated(o) ==
  /\ "repeat" \in Failures /\ memory.begun /\ IsFinished(o)
  /\ Keeps("DoneIsFinal") => \A letter \in letters \ memory.sentBack : letter[1] # o

Accept(w, o) ==
  /\ o \notin Poison /\ (Holds(w, o) \/ IsLate(w, o) \/ IsRepeated(o)) /\ Set(o, Plain("finished"))
  /\ holding' = holding \ {<<w, o>>} /\ accepted' = IF IsFinished(o) THEN accepted ELSE accepted \cup {o}
  /\ IF Keeps("AnswerAfterCommit")
       THEN answers' = <<answers[1] \cup {o}, answers[2]>> /\ told' = told
       ELSE answers' = answers /\ told' = told \cup {o}
  /\ UNCHANGED <<end, committed, flying, letters, changes, inherited, aside,
                 deaths, failures, later, first>>

(* A release, a reject, the end of the lease, or a worker that has left.   *)
Fail(w, o, how, date) ==
  /\ Holds(w, o) /\ how \in {"left", "delay", "reject"}
  /\ LET counts == how # "left" \/ Keeps("EveryEndCounts")
         attempts == memory.of[o].attempts + IF counts THEN 1 ELSE 0
         dies == how = "reject" \/ attempts >= MaxAttempts
     IN /\ Set(o, IF dies THEN Entry("dying", 0, Nobody, deaths[o] + 1)
                  ELSE IF how = "delay" THEN Entry("delayed", attempts, Nobody, date)
                  ELSE Entry("waiting", attempts, IF "late" \in Failures THEN w ELSE Nobody, 0))
        /\ deaths' = [deaths EXCEPT ![o] = IF dies THEN @ + 1 ELSE @]
  /\ failures' = [failures EXCEPT ![o] = @ + 1]
  /\ holding' = holding \ {<<w, o>>}
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, aside,
                 told, accepted, later, first>>

(* Ends the leases of these jobs. `counted`: those that lose an attempt.   *)
EndLeases(w, ended, counted, closes) ==
  LET dying == {o \in counted : memory.of[o].attempts + 1 >= MaxAttempts}
      entry(o) == IF o \in dying THEN Entry("dying", 0, Nobody, deaths[o] + 1)
                  ELSE [memory.of[o] EXCEPT !.state = "waiting", !.holder = Nobody,
                                            !.attempts = IF o \in counted THEN @ + 1 ELSE @,
                                            !.closes = IF @ < FreeCloses THEN @ + closes ELSE @]
  IN /\ memory' = [memory EXCEPT !.of = [o \in Offsets |-> IF o \in ended THEN entry(o) ELSE @[o]]]
     /\ deaths' = [o \in Offsets |-> IF o \in dying THEN deaths[o] + 1 ELSE deaths[o]]
     /\ holding' = holding \ ({w} \X ended)
     /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, aside,
                    told, accepted, later, first>>

(* The worker has not begun the job, or the response was never sent.       *)
Return(w, o) ==
  /\ "return" \in Failures /\ Holds(w, o) /\ UNCHANGED failures
  /\ EndLeases(w, {o}, IF Keeps("ReturnIsFree") THEN {} ELSE {o}, 0)

(* A poison job crashes its worker, or makes it close its session in order. *)
Poisoned(w, how) ==
  LET held == HeldBy(w)
      spent == {o \in held : Keeps("ClosesAreBounded") /\ memory.of[o].closes >= FreeCloses}
  IN /\ held \cap Poison # {}
     /\ failures' = [o \in Offsets |-> IF o \in held \cap Poison THEN failures[o] + 1 ELSE failures[o]]
     /\ IF how = "crash" THEN EndLeases(w, held, held, 0) ELSE EndLeases(w, held, spent, 1)

Due(o) ==
  /\ StateOf(o) = "delayed" /\ Set(o, [memory.of[o] EXCEPT !.state = "waiting", !.date = 0])
  /\ later' = later \ {o}
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, aside,
                 holding, told, accepted, deaths, failures, first>>

(* The delayed runs become a list.                                         *)
AddList ==
  LET delayed == {o \in 1..end : StateOf(o) = "delayed"}
      taken == {o \in Offsets : StateOf(o) = "taken"}
      earliest == IF Keeps("DateBehindMark") THEN memory.mark \div (Jobs + 1) + 1 ELSE 0
      dateOf(o) == IF memory.of[o].date < earliest THEN earliest ELSE memory.of[o].date
      list == {Item(o, dateOf(o), memory.of[o].attempts) :
                 o \in delayed \cup IF Keeps("TakenIsInNoList") THEN {} ELSE taken}
      runs == [o \in Offsets |->
                 IF o \in delayed THEN Plain("finished")
                 ELSE IF o \in taken /\ ~Keeps("LeasesStay") THEN Plain("waiting") ELSE memory.of[o]]
  IN /\ HasLists /\ memory.begun /\ delayed # {}
     /\ memory' = [memory EXCEPT !.of = runs, !.lists = @ \cup {list}]
     /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, aside, history>>

(* A queue without lists has no mark.                                      *)
WithLists(record, lists) == [record EXCEPT !.lists = lists, !.mark = IF lists = {} THEN 0 ELSE @]

(* The first item that is left becomes a run, and the mark passes it.      *)
Pull(list, item) ==
  LET o == item.offset
      lists == {other \in memory.lists : Left(other, item.key) # {}}
      rivals == IF Keeps("ListsHaveOneOrder") THEN UNION memory.lists ELSE list
      run == IF StateOf(o) = "finished" THEN Entry("waiting", item.attempts, Nobody, 0) ELSE memory.of[o]
      sources == merge.sources \cap lists
  IN /\ \A other \in Left(rivals, memory.mark) : item.key <= other.key
     /\ memory' = WithLists([memory EXCEPT !.of[o] = run, !.mark = item.key], lists)
     /\ merge' = IF sources = {} THEN NoMerge ELSE [merge EXCEPT !.sources = sources]
     /\ later' = later \ {o}
     /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, trimmed, unwritten,
                    holding, told, accepted, deaths, failures, first>>

BeginMerge ==
  /\ merge = NoMerge /\ Cardinality(memory.lists) > 1
  /\ merge' = [sources |-> memory.lists, items |-> Left(UNION memory.lists, memory.mark)]
  /\ UNCHANGED <<end, memory, committed, flying, answers, letters, changes, inherited, trimmed, unwritten, history>>

EndMerge ==
  /\ merge # NoMerge /\ merge' = NoMerge
  /\ memory' = [memory EXCEPT !.lists = (@ \ merge.sources) \cup {merge.items},
                              !.mark = IF Keeps("OneMarkForAll") THEN @ ELSE 0]
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, trimmed, unwritten, history>>

(* Retention deletes the oldest message.                                   *)
Delete ==
  /\ trimmed < MaxTrimmed /\ trimmed < end /\ trimmed' = trimmed + 1
  /\ UNCHANGED <<end, memory, committed, flying, answers, letters, changes, inherited, merge, unwritten, history>>

Skip(o) ==
  /\ memory.begun /\ o <= trimmed /\ StateOf(o) \in {"waiting", "delayed"}
  /\ memory' = [memory EXCEPT !.of[o] = Plain("finished"), !.lost = @ \cup {o}]
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, aside, history>>

(* The segment of a list is gone. A trim has taken its messages before. A  *)
(* sealed segment without messages must not go by itself.                  *)
DropList(list) ==
  LET offsets == {item.offset : item \in Left(list, memory.mark)} IN
  /\ list \in committed.lists
  /\ offsets \subseteq 1..trimmed \/ (inherited /\ ~Keeps("ListsAreKept"))
  /\ memory' = WithLists([memory EXCEPT !.lost = @ \cup offsets], memory.lists \ {list})
  /\ merge' = IF list \in merge.sources THEN NoMerge ELSE merge
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, trimmed, unwritten, history>>

(* The topic of the letters takes a second one with the same id for a      *)
(* repetition.                                                             *)
LetterOf(o) == <<o, IF Keeps("LetterHasDate") THEN memory.of[o].date ELSE 1>>

SendLetter(o) ==
  /\ StateOf(o) = "dying" /\ committed.of[o] = memory.of[o]
  /\ letters' = letters \cup {LetterOf(o)}
  /\ UNCHANGED <<end, memory, committed, flying, answers, changes, inherited, aside, history>>

Bury(o) ==
  /\ StateOf(o) = "dying"
  /\ Keeps("LetterComesFirst") => LetterOf(o) \in letters
  /\ Set(o, Plain("finished"))
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, aside, history>>

SendBack(letter) ==
  LET o == letter[1] IN
  /\ memory.begun /\ letter \notin memory.sentBack
  /\ Cardinality(memory.sentBack) < MaxSendBacks
  /\ Keeps("SendBackWaits") => StateOf(o) # "dying"
  /\ memory' = [memory EXCEPT !.sentBack = @ \cup {letter},
                              !.of[o] = IF @.state = "finished" THEN Plain("waiting") ELSE @]
  /\ failures' = [failures EXCEPT ![o] = IF StateOf(o) = "finished" THEN 0 ELSE @]
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, aside,
                 holding, told, accepted, deaths, later, first>>

Write ==
  /\ memory.begun /\ ~flying.begun /\ (Stored(FALSE) # committed \/ answers[1] # {} \/ inherited)
  /\ flying' = Stored(FALSE) /\ answers' = <<{}, answers[1]>>
  /\ UNCHANGED <<end, memory, committed, letters, changes, inherited, aside, history>>

Commit ==
  /\ flying.begun /\ committed' = flying /\ flying' = NoRecord /\ inherited' = FALSE
  /\ told' = told \cup answers[2] /\ answers' = <<answers[1], {}>>
  /\ later' = {o \in Offsets : StateOf(o) = "delayed" /\ flying.of[o] = Stored(FALSE).of[o]}
                \cup (Listed(memory) \cap Listed(flying))
  /\ unwritten' = IF Keeps("ListIsInOneAppend") THEN {} ELSE flying.lists \ committed.lists
  /\ UNCHANGED <<end, memory, letters, changes, trimmed, merge, holding, accepted, deaths, failures, first>>

NextLeader(record) ==
  /\ changes < MaxChanges /\ changes' = changes + 1
  /\ memory' = [record EXCEPT !.lists = @ \ unwritten] /\ merge' = NoMerge /\ unwritten' = {}
  /\ committed' = record /\ flying' = NoRecord /\ inherited' = record.begun
  /\ answers' = <<{}, {}>> /\ failures' = [o \in Offsets |-> 0]
  /\ later' = {o \in later : record = committed \/ record.of[o].state = "delayed" \/ o \in Listed(record)}
  /\ UNCHANGED <<end, letters, trimmed, told, accepted, deaths, first>>

(* The seal may keep the record that was on its way.                       *)
Failover ==
  /\ \E record \in {committed, IF flying.begun THEN flying ELSE committed} :
       /\ NextLeader(record)
       /\ holding' = {}

HandOver ==
  /\ memory.begun /\ NextLeader(Stored(Keeps("LeasesAreHandedOver"))) /\ UNCHANGED holding

(* The old leader gives out what waited when it closed its segment.        *)
TakeFromClosed(w, o) ==
  /\ ~Keeps("ClosedGivesNothing") /\ inherited /\ o <= end /\ committed.of[o].state = "waiting"
  /\ holding' = holding \cup {<<w, o>>}
  /\ UNCHANGED <<end, memory, committed, flying, answers, letters, changes, inherited, aside,
                 told, accepted, deaths, failures, later, first>>

(* The topic is deleted, and created again with other messages. With the   *)
(* rule, that is Init: the new queue has another id, and finds no record.  *)
Recreate ==
  /\ ~Keeps("IdIsNew") /\ accepted' = {} /\ told' = {} /\ holding' = {}
  /\ UNCHANGED <<end, memory, committed, flying, answers, letters, changes, inherited, aside,
                 deaths, failures, later, first>>

(* Retention or compaction removes the sealed segment with the last record. *)
Trim ==
  /\ inherited /\ ~Keeps("RecordIsKept")
  /\ committed' = NoRecord /\ inherited' = FALSE
  /\ UNCHANGED <<end, memory, flying, answers, letters, changes, aside, history>>

Serve ==
  \/ Begin \/ Write \/ Commit \/ AddList \/ BeginMerge \/ EndMerge
  \/ \E o \in Offsets : Due(o) \/ SendLetter(o) \/ Bury(o) \/ Skip(o)
  \/ \E list \in memory.lists : DropList(list) \/ \E item \in Left(list, memory.mark) : Pull(list, item)
  \/ \E w \in Workers, o \in Offsets :
       Take(w, o) \/ Accept(w, o) \/ \E how \in Failures, date \in Dates : Fail(w, o, how, date)
  \/ \E w \in Workers, how \in Failures \cap {"crash", "throw"} : Poisoned(w, how)

Next ==
  \/ \E w \in Workers, o \in Offsets : Return(w, o)
  \/ Serve \/ Produce \/ Failover \/ HandOver \/ Trim \/ Delete \/ Recreate
  \/ \E letter \in letters : SendBack(letter)
  \/ \E w \in Workers, o \in Offsets : TakeFromClosed(w, o)

Spec == Init /\ [][Next]_vars /\ WF_vars(Serve)

-----------------------------------------------------------------------------
OneWorkerAtATime == \A a, b \in holding : a[2] = b[2] => a = b

AcceptedStaysFinished == \A lease \in holding : lease[2] \notin told

(* What the queue calls finished was done, has a letter that can still be  *)
(* sent back, or was deleted and is counted. A queue that begins at the    *)
(* end answers for all from the first one that it gives out.               *)
NothingIsLost ==
  \A o \in Offsets :
    memory.begun /\ IsFinished(o) /\ (BeginsAtEnd => first # 0 /\ o >= first) =>
      \/ o \in accepted \/ (o <= trimmed /\ o \in memory.lost)
      \/ \E letter \in letters \ memory.sentBack : letter[1] = o

NeverEarly == \A lease \in holding : lease[2] \notin later

AttemptsAreBounded ==
  \A o \in Offsets : failures[o] <= MaxAttempts + IF "throw" \in Failures THEN FreeCloses ELSE 0

(* For models in which only poison jobs make attempts fail.                *)
OnlyPoisonDies == \A o \in Offsets \ Poison : deaths[o] = 0

AllAreFinished == <>[](memory.begun /\ \A o \in 1..end : IsFinished(o))
=============================================================================
