/**
 * Shows which schema a key or a value has.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { DecodedParts, SchemaText } from "../../server/protocols/http/api.ts";
import { apiPath, usePolled } from "../api/mod.ts";
import { Dialog, Notice } from "../ui/mod.ts";
import { objectOf, truncateText } from "./values.ts";

const REFRESH_MS = 30_000;

/**
 * A row in a message's details, with a button that shows the schema of its key or value. If that
 * key or value could not be decoded, the row also says why.
 */
export function SchemaLink(
  { decoded, name, topic }: { decoded: DecodedParts["key"]; name: string; topic: string },
): JSX.Element | null {
  const [isOpen, setOpen] = useState(false);
  if (decoded === undefined) return null;
  const { error, schemaId: id } = decoded;
  return (
    <>
      <dt>{name}</dt>
      <dd>
        <button type="button" onClick={() => setOpen(true)}>Schema {id}</button>
        {error !== undefined && <p class="quiet">Not decoded: {error}</p>}
        {isOpen && <SchemaDialog id={id} topic={topic} onClose={() => setOpen(false)} />}
      </dd>
    </>
  );
}

function SchemaDialog(
  { id, onClose, topic }: { id: string; topic: string; onClose: () => void },
): JSX.Element {
  const { error, value } = usePolled<SchemaText>(
    apiPath(["topics", topic, "schemas", id]),
    REFRESH_MS,
  );
  const files = value === null
    ? []
    : [{ name: value.format, text: value.text }, ...value.references];
  return (
    <Dialog title={`Schema ${id}`} onClose={onClose}>
      {error !== null && <Notice isWarning>{error.message}</Notice>}
      {files.map(({ name, text }) => (
        <div key={name} class="snippet" role="group" aria-label={name}>
          <span>{name}</span>
          <pre
            class="mono"
            tabIndex={0}
          >{truncateText(JSON.stringify(objectOf(text), null, 2) ?? text)}</pre>
        </div>
      ))}
    </Dialog>
  );
}
