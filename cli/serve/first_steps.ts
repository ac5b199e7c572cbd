/**
 * The getting-started hints that a new node logs with `--dev`, or without `--node-id`.
 *
 * @module
 */

import { suggestCommand } from "../../world/mod.ts";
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
  const cli = suggestCommand(`${program} cli`, [{
    ...address !== ADDRESS_DEFAULT && { "--addr": address },
    // Without a CA, assume that the certificate is self-signed.
    ...tls !== null && { "--tls-ca": tls.authority ?? tls.certificate },
    ...passwordFile !== null && { "--password-file": passwordFile },
  }]);
  const commands = ["put logs hello", "tail logs --from earliest"];
  if (!createsTopics) commands.unshift("topics create logs");
  return [
    ...commands.map((command, index) => `${index === 0 ? "Try" : "Then"}: ${cli} ${command}`),
    `Or open ${tls === null ? "http" : "https"}://${address} in a browser`,
  ];
}
