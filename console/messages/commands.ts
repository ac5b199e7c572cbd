/**
 * Builds the `curl` and `kcat` commands for a message or a search.
 *
 * ⛔ Producers control a message, and the author of a link controls a search. Every such word must
 * pass `suggestCommand`.
 *
 * @module
 */

import { suggestCommand } from "../../world/suggested_command.ts";
import { apiPath, type Message } from "../api/mod.ts";
import { firstPageQuery, type View } from "./message_window.ts";
import { TEXT_CHARACTERS_MAX } from "./values.ts";

/** How a command reaches the cluster. */
export interface Connection {
  /** The console's URL, which may be a proxy's. */
  readonly pageUrl: string;
  /** A node's advertised address. */
  readonly broker: string;
  /** Whether the node uses TLS. */
  readonly isEncrypted: boolean;
  /** Empty for the cluster password, and `null` without a login. */
  readonly loginName: string | null;
}

/** Commands by their label. */
export type Commands = Record<string, string>;

const PASSWORD = '"$WALRUS_PASSWORD"';

/** Returns the commands that read a message and send a copy of it. */
export function messageCommands(
  connection: Connection,
  { message, topic }: { message: Message; topic: string },
): Commands {
  const { headers, key, offset, partition, value } = message;
  const path = ["topics", topic, "messages"];
  // Escape everything but printable ASCII, because terminals interpret control characters when they
  // are pasted. A browser may drop a repeated space.
  const body = JSON.stringify({ partition, key, value, headers }).slice(0, TEXT_CHARACTERS_MAX)
    .replace(/[^ -~]|(?<= ) /g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
  const consume = kcat(connection, topic);
  const post = curl(connection, apiPath(path));
  const print = suggestCommand("printf %s", [body]);
  return {
    "Read with curl": curl(connection, apiPath(path, { partition, offset, limit: 1 })),
    "Read the value with kcat": `${consume} -p ${partition} -o ${offset} -c 1 -f %s`,
    ...body.length < TEXT_CHARACTERS_MAX && {
      "Send a copy with curl": `${print} |\n  ${post} -H 'Content-Type: application/json' -d @-`,
    },
  };
}

/**
 * Returns the commands that print all messages of a view, oldest first. kcat can't filter by
 * content.
 */
export function searchCommands(connection: Connection, view: View): Commands {
  const { fields, filter, headers, key, partition, since, start, topic, until } = view;
  const path = apiPath(["topics", topic, "messages"], firstPageQuery(view));
  const startMs = Math.max(
    Date.parse(since) || 0,
    start.at === "time" ? Date.parse(start.time) : 0,
  );
  const canUseKcat = [filter, key, ...fields, ...headers].join("") === "" &&
    (start.at !== "offset" || since === "");
  return {
    "Read with curl and jq": [
      `after=; while page=$(${curl(connection, path)}"$after"); do`,
      `  printf %s "$page" | jq -c '.messages[]'`,
      `  after=$(printf %s "$page" | jq -er 'select(.isEnd | not) | "&after=" + .after') || break`,
      "done",
    ].join("\n"),
    ...canUseKcat && {
      "Read the values with kcat": [
        kcat(connection, topic),
        ...partition === null ? [] : [`-p ${partition}`],
        `-o ${start.at === "offset" ? start.offset : startMs > 0 ? `s@${startMs}` : "beginning"}`,
        ...until === "" ? [] : [`-o e@${Date.parse(until)}`],
      ].join(" "),
    },
  };
}

function curl({ loginName, pageUrl }: Connection, path: string): string {
  const login = loginName === null ? "" : ` ${suggestCommand("-u", [`${loginName}:`])}${PASSWORD}`;
  return suggestCommand(`curl -fsS${login}`, [new URL(path, pageUrl).href]);
}

function kcat({ broker, isEncrypted, loginName }: Connection, topic: string): string {
  const settings = loginName === null ? isEncrypted ? ["-X security.protocol=SSL"] : [] : [
    `-X security.protocol=SASL_${isEncrypted ? "SSL" : "PLAINTEXT"}`,
    `-X sasl.mechanism=${loginName === "@token" ? "PLAIN" : "SCRAM-SHA-512"}`,
    // Kafka clients can't use the cluster password.
    loginName === ""
      ? '-X sasl.username="$WALRUS_USER"'
      : suggestCommand("-X", [`sasl.username=${loginName}`]),
    `-X sasl.password=${PASSWORD}`,
  ];
  return [suggestCommand("kcat -C -q -e", [{ "-b": broker, "-t": topic }]), ...settings].join(" ");
}
