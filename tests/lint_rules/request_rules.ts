/**
 * Lint rules that prevent one client's request from crashing the process.
 *
 * @module
 */

/// <reference lib="deno.unstable" />

import { isTestCode } from "./source_tree.ts";

type Node = Deno.lint.Node;

/** Code that runs on behalf of a single request. */
const REQUEST_CODE =
  /^server\/(protocols|broker|auth|features\/(compaction\/key_lookup|queues|groups|transactions)|records|reports|quotas)\//;
/** Codecs and helpers that requests call with client-supplied values. */
const HELPERS = /^(world|client)\//;
/**
 * Code that belongs to one connection. The Kafka client is excluded, because it serves no client.
 */
const SESSION_CODE = /^server\/protocols\/(?!kafka\/client\/)/;
/**
 * The files that may convert an error into a response message. They log or rethrow unexpected
 * errors.
 */
const ERROR_TRANSLATORS: readonly string[] = [
  "server/protocols/client_listener.ts",
  "server/protocols/detected_session.ts",
  "server/protocols/http/common/problems.ts",
  "server/protocols/kafka/apis/error_table.ts",
  "server/protocols/kafka/apis/produce.ts",
  "server/protocols/text/error_text.ts",
];
const HTTP_CODE = "server/protocols/http/";
const GUARD = "server/protocols/connection_guard.ts";

/**
 * Reports code whose exception would crash the process, or would reach a client without being
 * logged. Also reports an HTTP route that bypasses the rule for creating topics.
 */
export function containedRequests(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  const path = context.filename;
  if (isTestCode(path) || path === GUARD) return {};
  const isRequestCode = REQUEST_CODE.test(path);
  const isSession = SESSION_CODE.test(path);
  if (!isRequestCode && !HELPERS.test(path)) return {};
  const report = (node: Node, message: string) => context.report({ node, message });
  const asyncNames = asyncNamesIn(context.sourceCode.text);
  return {
    CallExpression(node) {
      const name = calleeOf(node);
      if (name === "assert" && isInFunction(node)) {
        report(node, "assert() stops the node, and requests run this code: use assertLocal().");
      }
      if (isRequestCode && name === "addEventListener") {
        report(node, "An exception in a listener crashes the process: use untilAborted().");
      }
      if (name === "describeTopic" && path.startsWith(HTTP_CODE) && node.arguments.length > 1) {
        report(node, "Its options can create a topic without --dev: use writablePartition().");
      }
      if (!isSession) return;
      if (name === "queueMicrotask" || name === "on" || name === "once") {
        const listener = node.arguments.at(-1);
        if (listener?.type === "CallExpression" && calleeOf(listener) === "wrap") return;
        report(node, "An exception in a listener crashes the process: use guard.wrap().");
      }
      if (name === "wireMessage" && !ERROR_TRANSLATORS.includes(path)) {
        report(node, "wireMessage() would hide a bug: use the error table of the protocol.");
      }
    },
    AssignmentExpression(node) {
      if (isRequestCode && lastNameOf(node.left) === "onabort") {
        report(node, "An exception in a listener crashes the process: use untilAborted().");
      }
    },
    ExpressionStatement({ expression }) {
      const call = expression.type === "UnaryExpression" ? expression.argument : expression;
      if (!isSession || call.type !== "CallExpression") return;
      const name = calleeOf(call);
      if (name !== "then" && name !== "finally" && !asyncNames.has(ownCalleeOf(call))) return;
      report(call, "An unhandled rejection crashes the process: use guard.detach().");
    },
  };
}

/** Returns the names of the async functions and methods that a file declares. */
function asyncNamesIn(text: string): Set<string> {
  return new Set(text.matchAll(/\basync (?:function )?#?(\w+)[(<]/g).map(([, name]) => name!));
}

function calleeOf({ callee }: Deno.lint.CallExpression): string {
  return lastNameOf(callee);
}

/** Returns the name in `name()` or `this.name()`, and "" for other calls. */
function ownCalleeOf({ callee }: Deno.lint.CallExpression): string {
  const isForeign = callee.type === "MemberExpression" && callee.object.type !== "ThisExpression";
  return isForeign ? "" : lastNameOf(callee);
}

function lastNameOf(node: Node): string {
  if (node.type === "MemberExpression") return lastNameOf(node.property);
  return node.type === "Identifier" || node.type === "PrivateIdentifier" ? node.name : "";
}

/**
 * Whether a node is inside a function. Module-level assertions are allowed: they check constants at
 * startup.
 */
function isInFunction(node: Node): boolean {
  const { parent } = node as { parent?: Node };
  return !!parent && (parent.type.includes("Function") || isInFunction(parent));
}
