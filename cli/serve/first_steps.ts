/**
 * The getting-started hints that a new node logs with `--dev`, or without `--node-id`.
 *
 * @module
 */

import { ADDRESS_DEFAULT } from "../common/mod.ts";
import type { ServePlan } from "./serve_options.ts";

interface NewNode extends Pick<ServePlan, "passwordFile" | "tls"> {
  address: string;
  /** Whether the first `put` creates its topic. */
  createsTopics: boolean;
}

/** Returns the hint lines. @param program The command that the user runs to invoke this program. */
export function firstSteps(
  program: string,
  { address, createsTopics, passwordFile, tls }: NewNode,
): string[] {
  const words = [program, "cli"];
  if (address !== ADDRESS_DEFAULT) words.push("--addr", address);
  // Without a CA, assume that the certificate is self-signed.
  if (tls !== null) words.push("--tls-ca", tls.authority ?? tls.certificate);
  if (passwordFile !== null) words.push("--password-file", passwordFile);
  const cli = words.join(" ");
  const commands = ["put logs hello", "tail logs --from earliest"];
  if (!createsTopics) commands.unshift("topics create logs");
  return [
    ...commands.map((command, index) => `${index === 0 ? "Try" : "Then"}: ${cli} ${command}`),
    `Or open ${tls === null ? "http" : "https"}://${address} in a browser`,
  ];
}
