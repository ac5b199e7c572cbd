/**
 * A lint rule against silent integer truncation (see world/fixed_width.ts). It reports:
 *
 * - `DataView` writes whose value is neither a literal nor the result of an `as…` or `wrap…`
 *   function.
 * - `x >>> 0`, `x | 0` and `~~x`, which hide whether the truncation is intended.
 * - `bytes[at] = x >>> 8`, which serializes an integer by hand.
 * - 16-bit and 32-bit typed arrays, and FFI functions with integer parameters, in unreviewed files.
 *
 * @module
 */

/// <reference lib="deno.unstable" />

import { isTestCode } from "./source_tree.ts";

type Node = Deno.lint.Node;

/** The files that implement the checked conversions. */
const HELPERS: readonly string[] = [
  "world/big_endian.ts",
  "world/bytes.ts",
  "world/fixed_width.ts",
];

/**
 * Files with narrow typed arrays or FFI parameters, and why their values fit. Add a file only after
 * reviewing it.
 */
const REVIEWED: Readonly<Record<string, string>> = {
  "cli/bench/load.ts": "the number of requests in flight",
  "cli/common/pipe.ts": "constants",
  "cli/common/terminal.ts": "the array is only used for waiting",
  "cli/process/debugger_signal.ts": "constants",
  "cli/process/garbage_collector.ts": "constants",
  "cli/process/open_file_limit.ts": "a constant",
  "ffi/held_signals.ts": "a constant",
  "ffi/memory_library.ts": "constants and a descriptor",
  "ffi/native_network.ts": "a port",
  "ffi/reactor.ts": "descriptors and slots; callers check lengths",
  "ffi/shim.ts": "an errno or a descriptor",
  "ffi/shim_symbols.ts": "descriptors; ranges are checked, and file offsets are doubles",
  "server/features/compaction/key_map.ts": "checked",
  "server/features/groups/spill/hash_index.ts": "checked",
  "server/records/lz4_frame.ts": "checksums",
  "storage/common/crc32c.ts": "checksums",
  "storage/disk/libc_calls.ts": "a descriptor and a constant; offsets have 64 bits",
  "storage/writing/eraser.ts": "read-only access",
  "storage/writing/journaled_records.ts": "checked",
  "world/real/output_capacity.ts": "a descriptor",
  "world/real/random.ts": "random bits",
};

const SETTER = /^set(Big)?(Int|Uint)\d+$/;
const CONVERSION = /^(as|wrap)(Big)?(U|Int)\d+$|^getBig(Int|Uint)64$/;
const NARROW_ARRAY = /^(Int|Uint)(16|32)Array$/;
const NARROW_PARAMETER = /^[iu](8|16|32)$/;

/** The rule `no-silent-truncation`. */
export function noSilentTruncation(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  const path = context.filename;
  if (isTestCode(path) || path.startsWith("tests/") || HELPERS.includes(path)) return {};
  const report = (node: Node, what: string) =>
    context.report({ node, message: `${what} truncates silently: use world/fixed_width.ts.` });
  const mustBeReviewed = (node: Node, what: string) => {
    if (path in REVIEWED) return;
    const message = `${what} truncates silently: check its values with world/fixed_width.ts, ` +
      `then list the file in tests/lint_rules/fixed_widths.ts.`;
    context.report({ node, message });
  };
  return {
    CallExpression(node) {
      const name = lastNameOf(node.callee);
      const value = node.arguments[1];
      if (!SETTER.test(name) || value === undefined || value.type === "Literal") return;
      if (value.type === "CallExpression" && CONVERSION.test(lastNameOf(value.callee))) return;
      report(node, `${name}()`);
    },
    BinaryExpression(node) {
      const isZero = node.right.type === "Literal" && node.right.value === 0;
      if (isZero && [">>>", ">>", "<<", "|"].includes(node.operator)) {
        report(node, `\`${node.operator} 0\``);
      }
    },
    UnaryExpression({ argument, operator }) {
      const isDouble = argument.type === "UnaryExpression" && argument.operator === "~";
      if (operator === "~" && isDouble) report(argument, "`~~`");
    },
    AssignmentExpression({ left, right }) {
      const isElement = left.type === "MemberExpression" && left.computed;
      const isShift = right.type === "BinaryExpression" && [">>>", ">>"].includes(right.operator);
      if (isElement && isShift) report(right, "A byte-by-byte write");
    },
    Identifier(node) {
      if (NARROW_ARRAY.test(node.name)) mustBeReviewed(node, node.name);
    },
    Property({ key, value }) {
      if (lastNameOf(key) !== "parameters" || value.type !== "ArrayExpression") return;
      const narrow = value.elements.find((type) =>
        type?.type === "Literal" && NARROW_PARAMETER.test(`${type.value}`)
      );
      if (narrow) mustBeReviewed(narrow, "An FFI parameter");
    },
  };
}

/** Returns `c` for both `c` and `a.b.c`. */
function lastNameOf(node: Node): string {
  if (node.type === "MemberExpression") return lastNameOf(node.property);
  return node.type === "Identifier" ? node.name : "";
}
