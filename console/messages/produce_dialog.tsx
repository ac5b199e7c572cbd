/**
 * The dialog that produces a message.
 *
 * @module
 */

import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import type { MessagePosition } from "../../client/common/message_types.ts";
import { apiPath, type Bytes, type Message, request, usePolled } from "../api/mod.ts";
import {
  Choice,
  count,
  Dialog,
  Field,
  Icon,
  IconButton,
  Input,
  Notice,
  Select,
  useListener,
} from "../ui/mod.ts";
import { isBinary, preview } from "./decoding.ts";
import { objectOf, TEXT_CHARACTERS_MAX } from "./values.ts";
import type { Session } from "../../server/protocols/http/api.ts";

const SOURCES = ["Text", "File", "Tombstone"] as const;
/** No node accepts a larger message, and encoding a much larger file would crash the page. */
const FILE_BYTES_MAX = 16 * 1024 * 1024;
const PREVIEW_CHARACTERS = 80;
const LINE_END = /\r\n?|\n/g;
const SESSION_REFRESH_MS = 60_000;

/** A header in the form. Only a header of the original message may lack a name. */
interface HeaderDraft {
  readonly name: string;
  readonly value: Bytes | null;
  readonly isNew?: boolean;
}

/** Props of {@link ProduceDialog}. */
export interface ProduceDialogProps {
  topic: string;
  partitionCount: number;
  /** The message to resend, or `null` for a new message. */
  original: Message | null;
  /**
   * An existing message of the topic. If its key or value has a schema, the new message's key or
   * value gets a schema too.
   */
  sample: Message | undefined;
  onClose: () => void;
  /** Called after the message is acknowledged. */
  onProduced: () => void;
}

/** A form for a message's key, partition, value and headers. */
export function ProduceDialog(props: ProduceDialogProps): JSX.Element {
  const { onClose, onProduced, original, partitionCount, topic } = props;
  const [key, setKey] = useState(original?.key ?? "");
  const [value, setValue] = useState(
    typeof original?.value === "string" ? original.value.replace(LINE_END, "\n") : "",
  );
  const placeholderText = readOnlyPlaceholder(original?.value ?? "");
  const [source, setSource] = useState<typeof SOURCES[number]>(
    original?.value === null ? "Tombstone" : "Text",
  );
  const fileInput = useRef<HTMLInputElement>(null);
  const [headers, setHeaders] = useState<readonly HeaderDraft[]>(original?.headers ?? []);
  const [chosenPartition, setPartition] = useState<string | null>(null);
  const isSameKey = original !== null && key === (original.key ?? "");
  // The original's producer may have had another partitioner than the node.
  const partition = chosenPartition ?? (isSameKey ? `${original.partition}` : "");
  const [position, setPosition] = useState<MessagePosition | null>(null);
  /**
   * A retry of the same message reuses its idempotency key, so a lost response causes no duplicate.
   */
  const attempt = useRef({ text: "", key: "" });
  const hasRegistry = usePolled<Session>(apiPath(["session"]), SESSION_REFRESH_MS).value
    ?.hasSchemaRegistry;
  const decoded = original === null ? props.sample?.decoded : undefined;
  const [keySchema, setKeySchema] = useState(decoded?.key?.json ? "latest" : "");
  const [valueSchema, setValueSchema] = useState(decoded?.value ? "latest" : "");
  // Enter in a field must not send a message whose value is still to be typed.
  useListener(document, "keydown", (event: KeyboardEvent) => {
    const isEmpty = source === "Text" && placeholderText === null && value === "";
    if (event.key === "Enter" && event.target instanceof HTMLInputElement && isEmpty) {
      event.preventDefault();
    }
  });
  const send = async () => {
    const body = {
      key: isSameKey ? original.key : key || null,
      value: source === "Text"
        ? placeholderText === null ? withLineEndsOf(original?.value, value) : original!.value
        : source === "File"
        ? await readFile(fileInput.current!.files![0]!)
        : null,
      headers: headers.filter(({ isNew, name }) => !isNew || name !== "").map((
        { name, value },
      ) => ({ name, value })),
      ...(partition !== "" && { partition: Number(partition) }),
    };
    const text = JSON.stringify([body, keySchema, valueSchema]);
    if (attempt.current.text !== text) attempt.current = { text, key: randomKey() };
    setPosition(null);
    setPosition(
      await request<MessagePosition>(
        apiPath(["topics", topic, "messages"], { keySchema, valueSchema }),
        {
          method: "POST",
          headers: { "idempotency-key": attempt.current.key },
          body,
        },
      ),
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
          {typeof key === "string" && fitsInput(original?.key ?? "")
            ? (
              <Input
                class="mono"
                required={source === "Tombstone" && original === null}
                value={key}
                onText={setKey}
              />
            )
            : <input disabled aria-label="Key" value={preview(key, PREVIEW_CHARACTERS)} />}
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
      <Choice label="Content" options={SOURCES} value={source} onChange={setSource} />
      {source === "File" && (
        <Field label="File to send" hint="Its bytes become the value of one message.">
          <input ref={fileInput} type="file" required />
        </Field>
      )}
      {source === "Tombstone" && (
        <p class="quiet">
          A tombstone has a key and no value. In a compacted topic, it deletes the key.
        </p>
      )}
      {source === "Text" && (
        <Field label="Value">
          {placeholderText === null
            ? (
              <textarea
                class="mono"
                rows={7}
                spellcheck={false}
                autofocus
                value={value}
                onInput={(event) => setValue(event.currentTarget.value)}
              />
            )
            : <input disabled aria-label="Value" value={placeholderText} />}
          <small>
            {placeholderText === null
              ? (valueSchema ? "JSON that fits the schema." : hintFor(value))
              : "The value is sent unchanged."}
          </small>
        </Field>
      )}
      {hasRegistry && original?.decoded === undefined && (
        <div class="side-by-side">
          <Field label="Key schema" hint="Leave empty to send the text unchanged.">
            <Input value={keySchema} onText={setKeySchema} />
          </Field>
          <Field label="Value schema" hint="latest, a version, or subject@version.">
            <Input value={valueSchema} onText={setValueSchema} />
          </Field>
        </div>
      )}
      <fieldset class="headers">
        <legend>Headers</legend>
        {headers.map(({ isNew, name, value }, index) => (
          <div class="header" key={index}>
            <Input
              class="mono"
              aria-label="Header name"
              placeholder="name"
              required={isNew && value !== ""}
              value={name}
              onText={(name) => setHeader(index, { name })}
            />
            <Input
              class="mono"
              aria-label="Header value"
              placeholder="value"
              disabled={!isNew && !fitsInput(value ?? "")}
              value={isNew || fitsInput(value ?? "")
                ? value as string | null ?? ""
                : preview(value!, PREVIEW_CHARACTERS)}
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
          onClick={() => setHeaders([...headers, { name: "", value: "", isNew: true }])}
        >
          <Icon name="plus" />Add a header
        </button>
      </fieldset>
      {position !== null && (
        <div ref={reveal}>
          <Notice>
            Stored in partition {position.partition} at offset{" "}
            {count(position.offset)}, acknowledged by a majority of the replicas.
          </Notice>
        </div>
      )}
    </Dialog>
  );
}

/** Scrolls to the confirmation, which many headers push out of view. */
function reveal(element: HTMLElement | null): void {
  element?.scrollIntoView({ block: "nearest" });
}

async function readFile(file: File): Promise<Bytes> {
  if (file.size > FILE_BYTES_MAX) {
    throw new Error(
      `${file.name} has ${count(file.size)} bytes, but a message can have at most ` +
        `${count(FILE_BYTES_MAX)}. Choose a smaller file.`,
    );
  }
  return { base64: new Uint8Array(await file.arrayBuffer()).toBase64() };
}

/** Whether a one-line input can edit the bytes. It would remove line breaks. */
function fitsInput(bytes: Bytes): boolean {
  return !isBinary(bytes) && !/[\r\n]/.test(bytes as string);
}

/**
 * A text area turns each line end into LF. This restores those of the original, in their order.
 * Additional lines get its last one.
 */
function withLineEndsOf(original: Bytes | null | undefined, text: string): string {
  const ends = typeof original === "string" && original.match(LINE_END) || ["\n"];
  let line = 0;
  return text.replace(LINE_END, () => ends[line++] ?? ends.at(-1)!);
}

function randomKey(): string {
  return crypto.getRandomValues(new Uint8Array(16)).toHex();
}

/** Returns the placeholder for a value that is not editable, or `null` if it is editable. */
function readOnlyPlaceholder(value: Bytes): string | null {
  if (typeof value !== "string" || isBinary(value)) return preview(value, PREVIEW_CHARACTERS);
  return value.length > TEXT_CHARACTERS_MAX ? "too large to edit" : null;
}

function hintFor(value: string): string {
  if (!/^\s*[[{]/.test(value)) return "Plain text or JSON.";
  return objectOf(value) === undefined
    ? "Invalid JSON. It will be sent as plain text."
    : "Valid JSON.";
}
