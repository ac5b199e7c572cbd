/**
 * The dialogs that redrive one dead letter or all, and the buttons of a message in a dead-letter
 * topic.
 *
 * @module
 */

import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import {
  apiPath,
  asRequestError,
  type DeadLetter,
  type DeadLetterPage,
  type Message,
  type Queue,
  type RedriveResult,
  request,
  usePolled,
} from "../api/mod.ts";
import { count, counted, Dialog, linkTo, Notice, RequestDialog, useShown } from "../ui/mod.ts";
import { identityOf } from "../../server/common/message_count.ts";
import { redriveAll } from "../../client/queues/redrive_all.ts";

const REFRESH_MS = 10_000;

const COPY_NOTE =
  "If the topic no longer has a message, its copy is appended, which consumer groups receive too. " +
  "That is impossible in a compacted topic, or if the dead letter has no copy.";

const UNDELIVERABLE = "can't be delivered, because their messages were deleted.";

type QueueName = Pick<Queue, "name" | "topic">;

/** Returns the segments of an API path below a queue. */
export function pathOf({ name, topic }: QueueName, ...more: string[]): string[] {
  return ["topics", topic, "queues", name, ...more];
}

/**
 * Returns the queue that wrote a message as a dead letter, or `null` if it is an ordinary message.
 */
export function sourceQueueOf(
  deadLetterTopic: string,
  { headers, partition }: Message,
): QueueName | null {
  if (!deadLetterTopic.startsWith("dlq.") || partition !== 0) return null;
  const [name, topic] = ["group", "topic"].map((key) =>
    headers.find(({ name }) => name === `__dlq.errors.${key}`)?.value
  );
  return typeof name === "string" && typeof topic === "string" ? { name, topic } : null;
}

/**
 * Offers to redrive the message at `offset` of the dead-letter topic `topic`, or says why that is
 * impossible.
 */
export function RedriveButtons(
  { offset, queue, topic }: { queue: QueueName; topic: string; offset: number },
): JSX.Element | null {
  const after = offset === 0 ? undefined : offset - 1;
  const page = usePolled<DeadLetterPage>(
    apiPath(pathOf(queue, "dead-letters"), { after }),
    REFRESH_MS,
  );
  const details = usePolled<Queue>(apiPath(pathOf(queue)), REFRESH_MS);
  const [dialog, setDialog] = useState<"one" | "all" | null>(null);
  const close = () => {
    setDialog(null);
    page.refresh();
    details.refresh();
  };
  if (page.error !== null) return <Notice isWarning>Cannot redrive: {page.error.message}</Notice>;
  if (page.value === null) return null;
  // ⛔ Offer a redrive only if this topic is the queue's current dead-letter topic. The redrive
  // request names just an offset in that topic, so from any other topic it would redrive a
  // different message. The message's headers don't prove its origin, because any producer can
  // forge them.
  const isCurrent = page.value.topic === topic;
  const deadLetter = isCurrent &&
    page.value.deadLetters.find((each) => each.deadLetterOffset === offset);
  return (
    <>
      {deadLetter && <button type="button" onClick={() => setDialog("one")}>Redrive…</button>}
      {isCurrent && Boolean(details.value?.deadLetters) && (
        <button
          type="button"
          onClick={() => setDialog("all")}
        >
          Redrive all…
        </button>
      )}
      <Notice>
        {deadLetter
          ? "A dead letter of queue "
          : isCurrent
          ? "Already redriven, or no longer tracked by queue "
          : "This is not the current dead-letter topic of queue "}
        <a href={linkTo(["queues", queue.topic, queue.name])}>{queue.name}</a>.
      </Notice>
      {dialog === "one" && deadLetter && details.value && (
        <RedriveOneDialog queue={details.value} deadLetter={deadLetter} onClose={close} />
      )}
      {dialog === "all" && details.value && (
        <RedriveAllDialog queue={details.value} onClose={close} />
      )}
    </>
  );
}

/** Confirms and redrives one dead letter. */
export function RedriveOneDialog(
  { deadLetter, onClose, queue }: { queue: Queue; deadLetter: DeadLetter; onClose: () => void },
): JSX.Element {
  return (
    <RequestDialog
      title={`Redrive message ${deadLetter.partition}/${deadLetter.offset} of ${queue.topic}?`}
      action="Redrive message"
      onClose={onClose}
      path={pathOf(queue, "dead-letters", `${deadLetter.deadLetterOffset}`, "redrive")}
      version={useShown(identityOf(queue.version))}
    >
      <p>Queue {queue.name} redelivers the message. Its delivery count is reset.</p>
      <p>{COPY_NOTE}</p>
    </RequestDialog>
  );
}

/**
 * Confirms and redrives all dead letters of a queue. It stays open if some could not be redriven.
 */
export function RedriveAllDialog(
  { onClose, queue }: { queue: Queue; onClose: () => void },
): JSX.Element {
  const [lastResult, setLastResult] = useState<Omit<RedriveResult, "before"> | null>(null);
  const { deadLetters, version } = useShown(queue);
  const send = async () => {
    const result = await redriveAll((before) =>
      request<RedriveResult>(apiPath(pathOf(queue, "redrive"), { before }), {
        method: "POST",
        version: identityOf(version),
      })
    );
    if (result.remaining + result.deleted === 0) onClose();
    else setLastResult(result);
  };
  return (
    <Dialog
      title={`Redrive ${counted(deadLetters, "dead letter")} of ${queue.topic} to ${queue.name}?`}
      action="Redrive all"
      isDone={lastResult !== null}
      isDisabled={lastResult?.remaining === 0}
      onClose={onClose}
      onSubmit={send}
    >
      <p>
        This queue redelivers them, and those that fail until then. Their delivery count is reset.
      </p>
      <p>{COPY_NOTE}</p>
      {lastResult !== null && (
        <p role="status">
          {count(lastResult.redriven)} redriven.
          {lastResult.deleted > 0 && ` ${count(lastResult.deleted)} ${UNDELIVERABLE}`}
          {lastResult.remaining > 0 &&
            ` ${count(lastResult.remaining)} remaining: retry when the queue has capacity.`}
        </p>
      )}
    </Dialog>
  );
}

/** Confirms and discards one dead letter, or all without `deadLetter`. */
export function DiscardDialog(
  { deadLetter, onClose, queue }: { queue: Queue; deadLetter?: DeadLetter; onClose: () => void },
): JSX.Element {
  const id = deadLetter?.deadLetterOffset;
  const { deadLetters, version } = useShown(queue);
  // The end is read first, so the count includes all dead letters before it.
  const [shown, setShown] = useState<{ before: number; count: number } | string>("");
  useEffect(() => {
    if (id !== undefined) return;
    const read = async () => {
      const page = await request<DeadLetterPage>(apiPath(pathOf(queue, "dead-letters")));
      const { deadLetters: count } = await request<Queue>(apiPath(pathOf(queue)));
      return { before: page.endOffset, count };
    };
    setShown("");
    read().then(setShown, (error) => setShown(asRequestError(error).message));
  }, [version]);
  const all = typeof shown === "string" ? null : shown;
  const one = id === undefined ? [] : ["dead-letters", `${id}`];
  const subject = id === undefined
    ? counted(all?.count ?? deadLetters, "dead letter")
    : `dead letter ${id}`;
  return (
    <RequestDialog
      title={`Discard ${subject} of ${queue.name}?`}
      action="Discard"
      isDangerous
      onClose={onClose}
      path={pathOf(queue, ...one, "discard")}
      isDisabled={id === undefined && all === null}
      query={{ before: all?.before }}
      version={identityOf(version)}
    >
      {typeof shown === "string" && shown !== "" && <Notice isWarning>{shown}</Notice>}
      {all !== null && <p>Dead letters that arrive from now on remain.</p>}
      <p>A discarded message stays in the dead-letter topic, but can't be redriven.</p>
    </RequestDialog>
  );
}
