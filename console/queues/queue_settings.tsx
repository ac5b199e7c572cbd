/**
 * The forms that create and configure a queue.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import {
  apiPath,
  mayWork,
  type QueueDetails,
  type QueuePage,
  request,
  type TopicPage,
  useMay,
  usePolled,
} from "../api/mod.ts";
import { pathOf } from "../dead_letters/mod.ts";
import {
  Dialog,
  type Draft,
  Field,
  go,
  Input,
  linkTo,
  Notice,
  Select,
  type SettingEdits,
  SettingRows,
  useAction,
} from "../ui/mod.ts";

const REFRESH_MS = 30_000;
/** Maximum number of topic names to suggest or list. */
const TOPICS_MAX = 10;

/** A form for a queue's settings. `onChange` resolves when `queue` has been polled again. */
export function QueueSettings(
  { draft: [edits, setEdits, version], onChange, queue }: {
    /** The queue's page holds the edits, so that they survive a change of tabs. */
    draft: Draft<SettingEdits>;
    queue: QueueDetails;
    onChange: () => Promise<void>;
  },
): JSX.Element {
  const [isSaved, setSaved] = useState(false);
  const may = useMay();
  const mayAlter = mayWork(may, queue) && may("alterConfigs", "group", queue.name);
  const isChanged = Object.keys(edits).length > 0;
  const { isBusy, problem, run: save } = useAction<Event>(async () => {
    await request(apiPath(pathOf(queue)), {
      method: "PUT",
      body: { settings: edits },
      version,
    });
    await onChange();
    // Keep what the user has typed during the save.
    setEdits((current) => current === edits ? {} : current);
    setSaved(true);
  });
  // These apply only to consumer groups.
  const settings = queue.settings.filter(({ name }) => !name.startsWith("consumer."));
  return (
    <div class="scroll" tabIndex={mayAlter ? undefined : 0}>
      <form class="settings" onSubmit={save}>
        {mayAlter && <p class="quiet">Durations accept units, such as 30s and 5m.</p>}
        <SharedSettings name={queue.name} topic={queue.topic} />
        <SettingRows isReadOnly={!mayAlter} settings={settings} edits={edits} onEdits={setEdits} />
        {mayAlter && (
          <footer>
            <button type="submit" class="primary" disabled={isBusy || !isChanged}>
              Save changes
            </button>
            {problem !== null && <Notice isWarning>{problem}</Notice>}
            {isSaved && !isChanged && <Notice>Saved. The changes apply to all nodes.</Notice>}
          </footer>
        )}
      </form>
    </div>
  );
}

/** Warns if other topics have a queue of this name, because they share its settings. */
function SharedSettings({ name, topic }: { name: string; topic: string }): JSX.Element | null {
  // The route searches in "TOPIC QUEUE".
  const { value } = usePolled<QueuePage>(
    name === "" ? null : apiPath(["queues"], { search: ` ${name}` }),
    REFRESH_MS,
  );
  const others = value?.queues.filter((each) => each.name === name && each.topic !== topic) ?? [];
  if (others.length === 0) return null;
  const topics = others.slice(0, TOPICS_MAX).map(({ topic }) => topic).join(", ");
  const more = others.length > TOPICS_MAX ? " and more" : "";
  return (
    <Notice isWarning>
      {`These settings also apply to queue ${name} of ${topics}${more}.`}
    </Notice>
  );
}

/** Creates a queue, and opens its page. */
export function NewQueueDialog({ onClose }: { onClose: () => void }): JSX.Element {
  const [topic, setTopic] = useState("");
  const [name, setName] = useState("");
  const [start, setStart] = useState("");
  const [attempts, setAttempts] = useState("");
  const [lease, setLease] = useState("");
  const topics = usePolled<TopicPage>(
    apiPath(["topics"], { search: topic, limit: TOPICS_MAX }),
    REFRESH_MS,
  );
  const create = async () => {
    const entries = Object.entries({
      "share.auto.offset.reset": start,
      "share.delivery.count.limit": attempts,
      "share.record.lock.duration.ms": lease,
    }).filter(([, value]) => value !== "");
    await request(apiPath(pathOf({ name, topic })), {
      method: "PUT",
      headers: { "if-none-match": "*" },
      body: { settings: Object.fromEntries(entries) },
    });
    go(linkTo(["queues", topic, name]));
  };
  return (
    <Dialog title="New queue" action="Create" onClose={onClose} onSubmit={create}>
      <Field label="Topic" hint="Its messages are the queue's jobs.">
        <Input required autofocus list="queue-topics" value={topic} onText={setTopic} />
      </Field>
      <datalist id="queue-topics">
        {topics.value?.topics.map(({ name }) => <option key={name} value={name} />)}
      </datalist>
      <Field label="Name">
        <Input
          required
          pattern="\S(.*\S)?"
          title="No spaces at either end"
          value={name}
          onText={setName}
        />
      </Field>
      <Field
        label="Start with"
        hint="By default, a new queue delivers all retained messages, unless it shares other settings."
      >
        <Select
          options={[
            ["", "Default"],
            ["earliest", "The oldest message"],
            ["latest", "New messages only"],
          ]}
          value={start}
          onChange={setStart}
        />
      </Field>
      <Field
        label="Delivery attempts"
        hint="After the last one fails, the message is dead-lettered."
      >
        <Input type="number" min={1} placeholder="Default" value={attempts} onText={setAttempts} />
      </Field>
      <Field label="Lease" hint="Time that a worker has for a message, such as 30s or 5m.">
        <Input placeholder="Default" value={lease} onText={setLease} />
      </Field>
      <SharedSettings name={name} topic={topic} />
    </Dialog>
  );
}
