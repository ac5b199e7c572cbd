/**
 * The settings of a topic, and its end.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { apiPath, asRequestError, request, type Setting, type TopicDetails } from "../api/mod.ts";
import { bytes, DeleteDialog, Field, Input, Remark, span } from "../ui/mod.ts";

/** See above. */
export function Settings(
  { onChanged, topic }: { topic: TopicDetails; onChanged: () => void },
): JSX.Element {
  const [changes, setChanges] = useState<Readonly<Record<string, string>>>({});
  /** `null`: as many as there are. Somebody else may add some meanwhile. */
  const [wanted, setWanted] = useState<number | null>(null);
  const partitions = wanted ?? topic.partitionCount;
  const [result, setResult] = useState<{ text: string; isWarning: boolean } | null>(null);
  const [isDeleting, setDeleting] = useState(false);
  const isChanged = Object.keys(changes).length > 0 || partitions !== topic.partitionCount;
  const save = async (event: Event) => {
    event.preventDefault();
    const body = {
      ...(Object.keys(changes).length > 0 && { settings: changes }),
      ...(partitions !== topic.partitionCount && { partitions }),
    };
    try {
      await request(apiPath(["topics", topic.name]), { method: "PATCH", body });
      setChanges({});
      setWanted(null);
      setResult({ text: "Saved. It holds on all nodes.", isWarning: false });
      onChanged();
    } catch (error) {
      setResult({ text: asRequestError(error).message, isWarning: true });
    }
  };
  const change = ({ name, value }: Setting, text: string) => {
    const { [name]: _, ...others } = changes;
    setChanges(text === value ? others : { ...others, [name]: text });
  };
  return (
    <div class="scroll">
      <form class="settings" onSubmit={save}>
        <SettingRow name="partitions" description="Can be raised, but not lowered.">
          <Input
            type="number"
            aria-label="partitions"
            min={topic.partitionCount}
            max={10_000}
            value={partitions}
            onText={(text) => setWanted(Number(text))}
          />
        </SettingRow>
        {topic.settings.map((setting) => (
          <SettingRow key={setting.name} name={setting.name} description={setting.description}>
            {!setting.isReadOnly
              ? (
                <span class="setting-value">
                  <Input
                    aria-label={setting.name}
                    value={changes[setting.name] ?? setting.value}
                    onText={(text) => change(setting, text)}
                  />
                  <small>{inWords(setting, changes[setting.name] ?? setting.value)}</small>
                </span>
              )
              : (
                <span class="fixed" title="It can't change while the topic exists">
                  {setting.value}
                </span>
              )}
          </SettingRow>
        ))}
        <footer>
          <button type="submit" class="primary" disabled={!isChanged}>Save changes</button>
          {result !== null && <Remark isWarning={result.isWarning}>{result.text}</Remark>}
        </footer>
      </form>
      <section class="danger-zone">
        <h2>Delete this topic</h2>
        <p>Its messages are deleted on all nodes, at once and for good.</p>
        <button type="button" class="danger" onClick={() => setDeleting(true)}>Delete…</button>
      </section>
      {isDeleting && <DeleteTopicDialog name={topic.name} onClose={() => setDeleting(false)} />}
    </div>
  );
}

/** What a number means: `7 days`, `1.1 GB`. */
function inWords({ unit }: Setting, value: string): string {
  const amount = Number(value);
  if (unit === null || value === "" || Number.isNaN(amount)) return "";
  if (amount < 0 || amount > Number.MAX_SAFE_INTEGER) return "no limit";
  return unit === "milliseconds" ? span(amount) : bytes(amount);
}

function SettingRow(
  { children, description, name }: { name: string; description: string; children: JSX.Element },
): JSX.Element {
  return (
    <div class="setting">
      <span class="name mono">{name}</span>
      {children}
      <span class="quiet">{description}</span>
    </div>
  );
}

function DeleteTopicDialog({ name, onClose }: { name: string; onClose: () => void }): JSX.Element {
  const [typed, setTyped] = useState("");
  return (
    <DeleteDialog
      path={["topics", name]}
      title={`Delete ${name}?`}
      action="Delete the topic"
      isDisabled={typed !== name}
      onClose={onClose}
    >
      <p>All its messages are deleted. This can't be undone.</p>
      <Field label={`Type ${name} to confirm`}>
        <Input autofocus value={typed} onText={setTyped} />
      </Field>
    </DeleteDialog>
  );
}
