/**
 * The per-file rules, as a lint plugin. Deno parses each file, and the rules inspect its syntax
 * tree.
 *
 * @module
 */

/// <reference lib="deno.unstable" />

import { noSilentTruncation } from "./fixed_widths.ts";
import { isGranted, WORLD_GLOBALS, WORLD_MEMBERS } from "./permissions.ts";
import { containedRequests } from "./request_rules.ts";
import { folderOf, isTestCode, normalizePath } from "./source_tree.ts";

type Node = Deno.lint.Node;

/**
 * The top-level components, lowest layer first. A file may import only from its own layer and lower
 * ones.
 */
const PARTS: readonly string[] = [
  "world",
  "ffi",
  "storage",
  "raft",
  "wire",
  "client",
  "server",
  "console",
  "cli",
  "tools",
];

/**
 * The plugin for `Deno.lint.runPlugin()`. The file name must be relative to the repository root.
 */
export const fileRules: Readonly<Deno.lint.Plugin> = {
  name: "walrus",
  rules: {
    "no-ambient-io": { create: noAmbientIo },
    "no-import-up": { create: noImportUp },
    "no-module-state": { create: noModuleState },
    "no-silent-truncation": { create: noSilentTruncation },
    "module-doc": { create: moduleDoc },
    "comment-width": { create: commentWidth },
    "contained-requests": { create: containedRequests },
    "one-backoff": { create: oneBackoff },
    "bounded-log-reads": { create: boundedLogReads },
    "no-unchecked-cast": { create: noUncheckedCast },
  },
};

/** A comment that exceeds the formatter's width. A row of a table or diagram can't be wrapped. */
const WIDE_COMMENT = /^(?=.{101}) *(?:\/\/|\/?\*)(?! *\||.*│)/gmu;

function commentWidth(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  return {
    Program() {
      for (const { index } of context.sourceCode.text.matchAll(WIDE_COMMENT)) {
        context.report({ range: [index, index + 1], message: "Wrap this comment at 100 columns." });
      }
    },
  };
}

function noAmbientIo(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  const path = context.filename;
  const report = (node: Node, what: string) =>
    context.report({
      node,
      message: `${what} is not allowed in deterministic code: use the injected World (world/).`,
    });
  return {
    Identifier(node) {
      const capability = WORLD_GLOBALS.get(node.name);
      if (capability === undefined || isGranted(path, capability)) return;
      if (!isPropertyName(node)) report(node, node.name);
    },
    MemberExpression(node) {
      const name = `${nameOf(node.object)}.${nameOf(node.property)}`;
      const capability = WORLD_MEMBERS.get(name);
      if (capability !== undefined && !isGranted(path, capability)) report(node, name);
    },
    NewExpression(node) {
      if (nameOf(node.callee) !== "Date" || node.arguments.length > 0) return;
      if (!isGranted(path, "clock")) report(node, "new Date()");
    },
    ...onImports((node, specifier) => {
      if (specifier.startsWith("node:") && !isGranted(path, "node")) report(node, specifier);
      const target = normalizePath(`${folderOf(path)}/${specifier}`);
      if (/^\.{1,2}\//.test(specifier) && /^(world\/real|tests\/sim\/world)\//.test(target)) {
        if (!target.startsWith(folderOf(path)) && !isGranted(path, "real")) report(node, target);
      }
    }),
  };
}

/** The parts of the server that know no feature. */
const CORE = /^server\/(controller|metadata|replication)\//;

function noImportUp(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  const path = context.filename;
  const rank = PARTS.indexOf(path.split("/")[0]!);
  if (rank < 0) return {};
  return onImports((node, specifier) => {
    if (!/^\.{1,2}\/.*\.tsx?$/.test(specifier)) return;
    const target = normalizePath(`${folderOf(path)}/${specifier}`);
    const top = target.split("/")[0]!;
    const targetRank = PARTS.indexOf(top);
    // Files outside the components (main.ts, mod.ts, tests/) are above all layers.
    const isClientInServer = top === "client" && PARTS[rank] === "server" && !isTestCode(path);
    if (isClientInServer) {
      return context.report({ node, message: `server/ must not import ${target}: use wire/.` });
    }
    if (CORE.test(path) && target.startsWith("server/features/") && !isTestCode(path)) {
      const message = `The core must not import ${target}: let the feature call the core.`;
      return context.report({ node, message });
    }
    if (targetRank >= 0 && targetRank <= rank) return;
    if ((top === "tests" || top === "tools") && isTestCode(path)) return;
    context.report({
      node,
      message: `${PARTS[rank]}/ must not import ${target} from a higher layer.`,
    });
  });
}

/** Files in `server/` that may read a log without an upper bound, each with the reason. */
const UNBOUNDED_READERS: ReadonlyMap<string, string> = new Map([
  ["server/replication/segment/bounded_log.ts", "applies the bound"],
  ["server/replication/segment/whole_batch_read.ts", "called by the writer, or on a bounded log"],
  ["server/replication/segment/control_record.ts", "reads a fenced replica, or a restore's log"],
  ["server/replication/segment/timestamps.ts", "the only writer reads its own log"],
  ["server/replication/leader/open_segment.ts", "the only writer reads its own log"],
  ["server/replication/follower/fences.ts", "the log is not a segment"],
  ["server/cluster/rollback_detection/rollback_counter_log.ts", "the log is not a segment"],
  ["server/replication/segment/intact_records.ts", "a fenced replica no longer grows"],
  ["server/cluster/repair/scrub.ts", "only verifies checksums"],
]);

function boundedLogReads(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  const path = context.filename;
  if (!path.startsWith("server/") || isTestCode(path) || UNBOUNDED_READERS.has(path)) return {};
  return {
    CallExpression(node) {
      const callee = context.sourceCode.getText(node.callee);
      if (
        !/(\.(readFromOffset|readTail|lastControl|locate)|(log|replica)[!?]?\.read)$/i.test(callee)
      ) {
        return;
      }
      context.report({
        node,
        message: `${callee}() can read past the sealed length: use segment/bounded_log.ts.`,
      });
    },
  };
}

/** Matches a delay that doubles itself, or that is exponential in an attempt count. */
const HAND_WRITTEN_BACKOFF =
  /^((?:this\.#?)?\w+Ms) (?:\*= 2$|= .*(?:\b2 \* \1\b|\1 \* 2\b))|\* 2 \*\* \(?(?:this\.#?)?(?:attempt|failure|retr)/s;

function oneBackoff(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  if (isTestCode(context.filename)) return {};
  const check = (node: Node) => {
    if (!HAND_WRITTEN_BACKOFF.test(context.sourceCode.getText(node))) return;
    context.report({
      node,
      message: "Don't implement backoff by hand: use Backoff (world/backoff.ts).",
    });
  };
  return { AssignmentExpression: check, 'BinaryExpression[operator="*"]': check };
}

/**
 * A cast to `never` or through `unknown` disables type checking. It needs a reason in the line
 * above.
 */
function noUncheckedCast(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  const castsTo = (node: Node, keyword: string) =>
    node.type === "TSAsExpression" && node.typeAnnotation.type === keyword;
  return {
    TSAsExpression(node) {
      if (!castsTo(node, "TSNeverKeyword") && !castsTo(node.expression, "TSUnknownKeyword")) return;
      const lineAbove = context.sourceCode.text.slice(0, node.range[0]).split("\n").at(-2) ?? "";
      if (/^\s*\/\/ Unchecked cast: \S/.test(lineAbove)) return;
      context.report({
        node,
        message:
          "The compiler can't check this cast. In a test, use fake() (tests/helpers/fake.ts). " +
          'If there is no other way, write "// Unchecked cast: REASON" in the line above.',
      });
    },
  };
}

/** Classes whose instances are stateless. */
const STATELESS_CLASSES: readonly string[] = [
  "Backoff",
  "TextEncoder",
  "TextDecoder",
  "RegExp",
  "URL",
];

function noModuleState(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  // Tests and scripts are never imported.
  if (/(_test|(^|\/)main)\.tsx?$/.test(context.filename)) return {};
  // The runtime has one root store for the whole process.
  if (context.filename === "world/real/root_store.ts") return {};
  const report = (node: Node, what: string) =>
    context.report({
      node,
      message: `${what}: module-level state is shared by all nodes in a process. ` +
        `Move it into an object, or declare it Readonly.`,
    });
  return {
    VariableDeclaration(node) {
      if (!isTopLevel(node)) return;
      if (node.kind !== "const") return report(node, `\`${node.kind}\``);
      for (const declarator of node.declarations) {
        const isReadonly = /\b(Readonly\w*|readonly)\b/.test(annotationOf(context, declarator.id));
        if (declarator.init && !isReadonly && holdsState(declarator.init)) {
          report(declarator, `Mutable \`${nameOf(declarator.id)}\``);
        }
      }
    },
    PropertyDefinition(node) {
      if (node.static && !node.readonly) report(node, "A static field that is not readonly");
    },
  };
}

function holdsState(init: Node): boolean {
  switch (init.type) {
    case "NewExpression": {
      if (STATELESS_CLASSES.includes(nameOf(init.callee))) return false;
      const [first] = init.arguments;
      const isEmptyArray = init.arguments.length === 1 && first?.type === "Literal" &&
        first.value === 0;
      return !isEmptyArray;
    }
    case "ArrayExpression":
      return init.elements.length === 0;
    case "ObjectExpression":
      return init.properties.length === 0;
    default:
      return false;
  }
}

function moduleDoc(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  if (/_test\.ts$/.test(context.filename)) return {};
  return {
    Program(node) {
      const text = context.sourceCode.text.replace(/^#!.*\n/, "").trimStart();
      const doc = /^\/\*\*[\s\S]*?\*\//.exec(text)?.[0] ?? "";
      const words = doc.replace(/[*/\s]|@module/g, "");
      if (!doc.includes("@module") || words.length < 10) {
        context.report({ node, message: "The file has no module comment (/** … @module */)." });
      }
    },
  };
}

type ImportNode =
  | Deno.lint.ImportDeclaration
  | Deno.lint.ExportAllDeclaration
  | Deno.lint.ExportNamedDeclaration
  | Deno.lint.ImportExpression;

/** Calls `visit` for every import, re-export and dynamic import with a literal specifier. */
function onImports(
  visit: (node: ImportNode, specifier: string) => void,
): Deno.lint.LintVisitor {
  const onNode = (node: ImportNode) => {
    const source = node.source;
    if (source?.type === "Literal" && typeof source.value === "string") visit(node, source.value);
  };
  return {
    ImportDeclaration: onNode,
    ExportAllDeclaration: onNode,
    ExportNamedDeclaration: onNode,
    ImportExpression: onNode,
  };
}

/** Whether an identifier is a member name or a key, rather than a reference to a global. */
function isPropertyName(node: Deno.lint.Identifier): boolean {
  const parent = node.parent as Node;
  switch (parent.type) {
    case "MemberExpression":
      return parent.property === node && !parent.computed;
    case "Property":
    case "PropertyDefinition":
    case "MethodDefinition":
    case "TSPropertySignature":
    case "TSMethodSignature":
      return parent.key === node && !parent.computed;
    case "TSQualifiedName":
      return parent.right === node;
    case "ImportSpecifier": // the imported file is checked instead
      return true;
    default:
      return false;
  }
}

function isTopLevel(node: Node): boolean {
  const parent = (node as { parent?: Node }).parent;
  return parent?.type === "Program" ||
    (parent?.type === "ExportNamedDeclaration");
}

function nameOf(node: Node): string {
  return node.type === "Identifier" ? node.name : "";
}

function annotationOf(context: Deno.lint.RuleContext, binding: Node): string {
  const annotation = (binding as { typeAnnotation?: Node }).typeAnnotation;
  return annotation ? context.sourceCode.getText(annotation) : "";
}
