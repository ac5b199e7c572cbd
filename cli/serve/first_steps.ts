/**
 * The getting-started hints that a node logs in `--dev` mode.
 *
 * @module
 */

import { ADDRESS_DEFAULT } from "../common/mod.ts";
import type { ServePlan } from "./serve_options.ts";

/** Returns the hint lines. @param program The command that the user runs to invoke this program. */
export function firstSteps(
  program: string,
  { address, passwordFile, tls }: { address: string } & Pick<ServePlan, "passwordFile" | "tls">,
): string[] {
  const words = [program, "cli"];
  if (address !== ADDRESS_DEFAULT) words.push("--addr", address);
  // Without a CA, assume that the certificate is self-signed.
  if (tls !== null) words.push("--tls-ca", tls.authority ?? tls.certificate);
  if (passwordFile !== null) words.push("--password-file", passwordFile);
  const cli = words.join(" ");
  return [
    `Try: ${cli} put logs hello`,
    `Then: ${cli} tail logs --from earliest`,
    `Or open ${tls === null ? "http" : "https"}://${address} in a browser`,
  ];
}
