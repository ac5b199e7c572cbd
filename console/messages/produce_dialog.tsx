/**
 * The dialog that produces a message.
 *
 * @module
 */

import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import type { MessagePosition } from "../../client/message_types.ts";
import { apiPath, type Bytes, type Message, request } from "../api/mod.ts";
import { count, Dialog, Field, Icon, IconButton, Input, Notice, Select } from "../ui/mod.ts";
import { objectOf, TEXT_CHARACTERS_MAX } from "./values.ts";

/** Props of {@link ProduceDialog}. */
export interface ProduceDialogProps {
  topic: string;
  partitionCount: number;
  /** The message to resend, or `null` for a new message. */
  original: Message | null;
  onClose: () => void;
  /** Called after the message is acknowledged. */
  onProduced: () => void;
}

/** A form for a message's key, partition, value and headers. */
export function ProduceDialog(props: ProduceDialogProps): JSX.Element {
  const { onClose, onProduced, original, partitionCount, topic } = props;
  const [key, setKey] = useState(original?.key ?? "");
  const [value, setValue] = useState(original === null ? "" : original.value);
  const placeholderText = readOnlyPlaceholder(original === null ? "" : original.value);
  const [headers, setHeaders] = useState<readonly { name: string; value: Bytes | null }[]>(
    original?.headers ?? [],
  );
  const [partition, setPartition] = useState("");
  const [position, setPosition] = useState<MessagePosition | null>(null);
  /** A retry of the same message reuses its idempotency key, so a lost response causes no duplicate. */
  const attempt = useRef({ text: "", key: "" });
  const send = async () => {
    const body = {
      ...(key !== "" && { key }),
      value,
      headers: headers.filter(({ name }) => name !== ""),
      ...(partition !== "" && { partition: Number(partition) }),
    };
    const text = JSON.stringify(body);
    if (attempt.current.text !== text) attempt.current = { text, key: randomKey() };
    setPosition(null);
    setPosition(
      await request<MessagePosition>(apiPath(["topics", topic, "messages"]), {
        method: "POST",
        headers: { "idempotency-key": attempt.current.key },
        body,
      }),
    );
    attempt.current.text = "";
    onProduced();
  };
  const setHeader = (index: number, change: { name?: string; value?: string }) =>
    setHeaders(headers.map((header, at) => at === index ? { ...header, ...change } : header));
  return (
    <Dialog
      title={original === null ? `Send a message to ${topic}` : "Resend this message"}
      action={position === null ? "Send" : "Send another"}
      isDone={position !== null}
      onClose={onClose}
      onSubmit={send}
    >
      <div class="side-by-side">
        <Field label="Key" hint="Messages with the same key stay in order.">
          {typeof key === "string"
            ? <Input class="mono" value={key} onText={setKey} />
            : <input disabled aria-label="Key" value="bytes" />}
        </Field>
        {partitionCount > 1 && (
          <Field label="Partition">
            <Select
              options={[
                ["", "By key"],
                ...Array.from({ length: partitionCount }, (_, at) => `${at}`),
              ]}
              value={partition}
              onChange={setPartition}
            />
          </Field>
        )}
      </div>
      <Field label="Value">
        {placeholderText === null
          ? (
            <textarea
              class="mono"
              rows={9}
              spellcheck={false}
              autofocus
              value={value as string}
              onInput={(event) => setValue(event.currentTarget.value)}
            />
          )
          : <input disabled aria-label="Value" value={placeholderText} />}
        <small>
          {placeholderText === null ? hintFor(value as string) : "The value is sent unchanged."}
        </small>
      </Field>
      <fieldset class="headers">
        <legend>Headers</legend>
        {headers.map(({ name, value }, index) => (
          <div class="header" key={index}>
            <Input
              class="mono"
              aria-label="Header name"
              placeholder="name"
              value={name}
              onText={(name) => setHeader(index, { name })}
            />
            <Input
              class="mono"
              aria-label="Header value"
              placeholder="value"
              disabled={typeof value === "object" && value !== null}
              value={typeof value === "string" ? value : value === null ? "" : "bytes"}
              onText={(value) => setHeader(index, { value })}
            />
            <IconButton
              icon="close"
              label={`Remove header ${name}`}
              onClick={() => setHeaders(headers.filter((_, at) => at !== index))}
            />
          </div>
        ))}
        <button
          type="button"
          class="plain"
          onClick={() => setHeaders([...headers, { name: "", value: "" }])}
        >
          <Icon name="plus" />Add a header
        </button>
      </fieldset>
      {position !== null && (
        <Notice>
          Stored in partition {position.partition} at offset{" "}
          {count(position.offset)}, acknowledged by a majority of the replicas.
        </Notice>
      )}
    </Dialog>
  );
}

function randomKey(): string {
  return crypto.getRandomValues(new Uint8Array(16)).toHex();
}

/** Returns the placeholder for a value that is not editable, or `null` if it is editable. */
function readOnlyPlaceholder(value: Bytes | null): string | null {
  if (value === null) return "no value";
  if (typeof value !== "string") return "bytes";
  return value.length > TEXT_CHARACTERS_MAX ? "too large to edit" : null;
}

function hintFor(value: string): string {
  if (!/^\s*[[{]/.test(value)) return "Plain text or JSON.";
  return objectOf(value) === undefined
    ? "Invalid JSON. It will be sent as plain text."
    : "Valid JSON.";
}
