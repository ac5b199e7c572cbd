------------------------------- MODULE Queue -------------------------------
(***************************************************************************)
(* One queue in one partition (server/queues). It begins where Walrus.tla  *)
(* ends: a log has a committed prefix, and a seal keeps this and any part  *)
(* of the rest. Each record has the whole state, so the log is the last    *)
(* committed record and one that is on its way.                            *)
(*                                                                         *)
(* Leases and delays end at any moment. What a worker says may arrive at   *)
(* any later time. Each name in Broken switches one rule off.              *)
(***************************************************************************)
EXTENDS Naturals, FiniteSets

CONSTANTS Jobs, Workers, MaxAttempts, MaxChanges, MaxSendBacks, BeginsAtEnd, Broken

Offsets == 1..Jobs
Keeps(rule) == rule \notin Broken
Nobody == "nobody"

(* What the queue knows of one message. A dying one has the number of its  *)
(* death, which stands for the date.                                       *)
Entry(state, attempts, holder, death) ==
  [state |-> state, attempts |-> attempts, holder |-> holder, death |-> death]
Plain(state) == Entry(state, 0, Nobody, 0)
Fresh(from) ==
  [begun |-> TRUE, sentBack |-> {},
   of |-> [o \in Offsets |-> Plain(IF o < from THEN "finished" ELSE "waiting")]]
NoRecord == [Fresh(1) EXCEPT !.begun = FALSE]

VARIABLES
  end,        \* messages in the log
  memory,     \* the leader's state
  committed,  \* the last committed record
  flying,     \* the record on its way, or NoRecord
  answers,    \* accepted messages: <<waiting for the next record, in the one on its way>>
  letters,    \* dead letters that are committed: <<offset, death>>
  changes,    \* how often the leader has changed
  inherited,  \* the last record is in a sealed segment
  \* The rest is history, for the properties.
  holding,    \* <<worker, offset>>: leases that workers rely on
  told,       \* messages whose worker was told that they are finished
  accepted,   \* messages that a worker has done
  deaths,     \* how often each has died
  failures,   \* its attempts under this leader, since it was sent back
  later,      \* messages whose committed delay isn't over
  first       \* the first message that any worker has got; 0: none

vars == <<end, memory, committed, flying, answers, letters, changes, inherited,
          holding, told, accepted, deaths, failures, later, first>>
history == <<holding, told, accepted, deaths, failures, later, first>>

Init ==
  /\ end = 1 /\ memory = NoRecord /\ committed = NoRecord /\ flying = NoRecord
  /\ answers = <<{}, {}>> /\ letters = {} /\ changes = 0 /\ inherited = FALSE
  /\ holding = {} /\ told = {} /\ accepted = {} /\ later = {} /\ first = 0
  /\ deaths = [o \in Offsets |-> 0] /\ failures = [o \in Offsets |-> 0]

StateOf(o) == memory.of[o].state
Set(o, entry) == memory' = [memory EXCEPT !.of[o] = entry]

(* A record has no leases, unless the leader hands over.                   *)
Stored(withLeases) ==
  [memory EXCEPT !.of = [o \in Offsets |->
    LET e == memory.of[o] IN
    CASE e.state = "taken" /\ ~withLeases ->
           IF Keeps("TakenIsRecorded") THEN Entry("waiting", e.attempts, Nobody, 0) ELSE Plain("finished")
      [] e.state = "delayed" /\ ~Keeps("DatesAreStored") -> [e EXCEPT !.state = "waiting"]
      [] OTHER -> e]]

Produce ==
  /\ end < Jobs /\ end' = end + 1
  /\ UNCHANGED <<memory, committed, flying, answers, letters, changes, inherited, history>>

Begin ==
  /\ ~memory.begun
  /\ memory' = Fresh(IF BeginsAtEnd THEN end + 1 ELSE 1)
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, history>>

Take(w, o) ==
  /\ memory.begun /\ o <= end /\ StateOf(o) = "waiting"
  /\ BeginsAtEnd /\ Keeps("StartIsCommitted") => committed.begun
  /\ Set(o, [memory.of[o] EXCEPT !.state = "taken", !.holder = w])
  /\ holding' = holding \cup {<<w, o>>}
  /\ first' = IF first = 0 THEN o ELSE first
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited,
                 told, accepted, deaths, failures, later>>

Holds(w, o) == StateOf(o) = "taken" /\ memory.of[o].holder = w

Accept(w, o) ==
  /\ Holds(w, o) /\ Set(o, Plain("finished"))
  /\ holding' = holding \ {<<w, o>>} /\ accepted' = accepted \cup {o}
  /\ IF Keeps("AnswerAfterCommit")
       THEN answers' = <<answers[1] \cup {o}, answers[2]>> /\ told' = told
       ELSE answers' = answers /\ told' = told \cup {o}
  /\ UNCHANGED <<end, committed, flying, letters, changes, inherited, deaths, failures, later, first>>

(* A release, a reject, the end of the lease, or a worker that has left.   *)
Fail(w, o, how) ==
  /\ Holds(w, o)
  /\ LET counts == how # "left" \/ Keeps("EveryEndCounts")
         attempts == memory.of[o].attempts + IF counts THEN 1 ELSE 0
         dies == how = "reject" \/ attempts >= MaxAttempts
     IN /\ Set(o, IF dies THEN Entry("dying", 0, Nobody, deaths[o] + 1)
                  ELSE Entry(IF how = "delay" THEN "delayed" ELSE "waiting", attempts, Nobody, 0))
        /\ deaths' = [deaths EXCEPT ![o] = IF dies THEN @ + 1 ELSE @]
  /\ failures' = [failures EXCEPT ![o] = @ + 1]
  /\ holding' = holding \ {<<w, o>>}
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, told, accepted, later, first>>

Due(o) ==
  /\ StateOf(o) = "delayed" /\ Set(o, [memory.of[o] EXCEPT !.state = "waiting"])
  /\ later' = later \ {o}
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited,
                 holding, told, accepted, deaths, failures, first>>

(* The topic of the letters takes a second one with the same id for a      *)
(* repetition.                                                             *)
LetterOf(o) == <<o, IF Keeps("LetterHasDate") THEN memory.of[o].death ELSE 1>>

SendLetter(o) ==
  /\ StateOf(o) = "dying" /\ committed.of[o] = memory.of[o]
  /\ letters' = letters \cup {LetterOf(o)}
  /\ UNCHANGED <<end, memory, committed, flying, answers, changes, inherited, history>>

Bury(o) ==
  /\ StateOf(o) = "dying"
  /\ Keeps("LetterComesFirst") => LetterOf(o) \in letters
  /\ Set(o, Plain("finished"))
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited, history>>

SendBack(letter) ==
  LET o == letter[1] IN
  /\ memory.begun /\ letter \notin memory.sentBack
  /\ Cardinality(memory.sentBack) < MaxSendBacks
  /\ Keeps("SendBackWaits") => StateOf(o) # "dying"
  /\ memory' = [memory EXCEPT !.sentBack = @ \cup {letter},
                              !.of[o] = IF @.state = "finished" THEN Plain("waiting") ELSE @]
  /\ failures' = [failures EXCEPT ![o] = IF StateOf(o) = "finished" THEN 0 ELSE @]
  /\ UNCHANGED <<end, committed, flying, answers, letters, changes, inherited,
                 holding, told, accepted, deaths, later, first>>

Write ==
  /\ memory.begun /\ ~flying.begun /\ (Stored(FALSE) # committed \/ answers[1] # {} \/ inherited)
  /\ flying' = Stored(FALSE) /\ answers' = <<{}, answers[1]>>
  /\ UNCHANGED <<end, memory, committed, letters, changes, inherited, history>>

Commit ==
  /\ flying.begun /\ committed' = flying /\ flying' = NoRecord /\ inherited' = FALSE
  /\ told' = told \cup answers[2] /\ answers' = <<answers[1], {}>>
  /\ later' = {o \in Offsets : StateOf(o) = "delayed" /\ flying.of[o] = Stored(FALSE).of[o]}
  /\ UNCHANGED <<end, memory, letters, changes, holding, accepted, deaths, failures, first>>

NextLeader(record) ==
  /\ changes < MaxChanges /\ changes' = changes + 1
  /\ memory' = record /\ committed' = record /\ flying' = NoRecord /\ inherited' = record.begun
  /\ answers' = <<{}, {}>> /\ failures' = [o \in Offsets |-> 0]
  /\ later' = {o \in later : record = committed \/ record.of[o].state = "delayed"}
  /\ UNCHANGED <<end, letters, told, accepted, deaths, first>>

(* The seal may keep the record that was on its way.                       *)
Failover ==
  /\ \E record \in {committed, IF flying.begun THEN flying ELSE committed} :
       /\ NextLeader(record)
       /\ holding' = {}

HandOver ==
  /\ memory.begun /\ NextLeader(Stored(Keeps("LeasesAreHandedOver"))) /\ UNCHANGED holding

(* Retention or compaction removes the sealed segment with the last record. *)
Trim ==
  /\ inherited /\ ~Keeps("RecordIsKept")
  /\ committed' = NoRecord /\ inherited' = FALSE
  /\ UNCHANGED <<end, memory, flying, answers, letters, changes, history>>

Serve ==
  \/ Begin \/ Write \/ Commit
  \/ \E o \in Offsets : Due(o) \/ SendLetter(o) \/ Bury(o)
  \/ \E w \in Workers, o \in Offsets :
       Take(w, o) \/ Accept(w, o) \/ \E how \in {"left", "delay", "reject"} : Fail(w, o, how)

Next == Serve \/ Produce \/ Failover \/ HandOver \/ Trim \/ \E letter \in letters : SendBack(letter)

Spec == Init /\ [][Next]_vars /\ WF_vars(Serve)

-----------------------------------------------------------------------------
OneWorkerAtATime == \A a, b \in holding : a[2] = b[2] => a = b

AcceptedStaysFinished == \A lease \in holding : lease[2] \notin told

(* What the queue calls finished was done, or has a letter that can still  *)
(* be sent back. A queue that begins at the end answers for all from the   *)
(* first one that it gives out.                                            *)
NothingIsLost ==
  \A o \in Offsets :
    memory.begun /\ StateOf(o) = "finished" /\ (BeginsAtEnd => first # 0 /\ o >= first) =>
      o \in accepted \/ \E letter \in letters \ memory.sentBack : letter[1] = o

NeverEarly == \A lease \in holding : lease[2] \notin later

AttemptsAreBounded == \A o \in Offsets : failures[o] <= MaxAttempts

AllAreFinished == <>[](memory.begun /\ \A o \in 1..end : StateOf(o) = "finished")
=============================================================================
