/**
 * A lint rule against stale field reads: a field must not be reassigned between its evaluation and
 * its use.
 *
 * In `this.#words[this.#reserve(1)] = word`, JavaScript evaluates `this.#words` first. If
 * `#reserve` replaces the array with a larger one, the write goes to the old array and is lost.
 * This bug once left data files unsynced.
 *
 * The rule is a `deno lint` plugin, which only tests can run on a single file. Parsing all files
 * takes ten seconds.
 *
 * @module
 */

/** A fast prefilter. Only sources that match it can violate the rule. */
const CANDIDATE =
  /this\.#?\w+!?(\[|\.\w+\()[^;{}]*(this\.#?\w+\(|await )|[-+*|&^]= [^;{}]*(this\.#?\w+\(|await )/;

/**
 * A loosely typed syntax tree node. Its other members are nodes, arrays of nodes, names and so on.
 */
interface Node {
  type: string;
  // deno-lint-ignore no-explicit-any -- the rule traverses all node types generically
  [member: string]: any;
}

/** The members of a node that contain expressions and statements. */
const INNER = [
  ...["alternate", "argument", "arguments", "block", "body", "callee", "cases", "consequent"],
  ...["declarations", "discriminant", "elements", "expression", "expressions", "finalizer"],
  ...["handler", "init", "left", "object", "properties", "property", "right", "test", "update"],
  "value",
] as const;
const CALLED_LATER = /Function/;
/**
 * These operators either short-circuit on the old value, or assign a value that doesn't depend on
 * it.
 */
const SHORT_CIRCUITS = ["??=", "||=", "&&="];

function* nodesIn(node: Node, isWithin: (node: Node) => boolean = () => true): Generator<Node> {
  yield node;
  for (const name of INNER) {
    const value = name in node ? node[name] : null;
    for (const child of Array.isArray(value) ? value : [value]) {
      if (typeof child?.type === "string" && isWithin(child)) yield* nodesIn(child, isWithin);
    }
  }
}

function nameOf(key: Node): string {
  return `${key.type === "PrivateIdentifier" ? "#" : ""}${key.name ?? key.value}`;
}

/** Returns `name` for `this.name`, otherwise `null`. */
function ownMember(node: Node): string | null {
  if (node.type === "TSNonNullExpression") return ownMember(node.expression);
  const isOwn = node.type === "MemberExpression" && !node.computed &&
    node.object.type === "ThisExpression";
  return isOwn ? nameOf(node.property) : null;
}

/** Returns the field that is evaluated first in `this.field.a[b]`, if there is one. */
function firstLookup(node: Node): string | null {
  const own = ownMember(node);
  if (own !== null || node.type !== "MemberExpression") return own;
  return firstLookup(node.object);
}

/** Returns the fields that each method assigns, directly or through other methods. */
function assignedFields(members: readonly Node[]): Map<string, Set<string>> {
  const fields = new Map<string, Set<string>>();
  const calls = new Map<string, Set<string>>();
  for (const member of members) {
    if (!member.key || !member.value) continue;
    const [assigned, called] = [new Set<string>(), new Set<string>()];
    for (const node of nodesIn(member.value)) {
      const target = node.type === "AssignmentExpression" ? node.left : node.argument;
      const isAssigned = ["AssignmentExpression", "UpdateExpression"].includes(node.type);
      if (isAssigned) assigned.add(ownMember(target) ?? "");
      if (node.type === "CallExpression") called.add(ownMember(node.callee) ?? "");
    }
    fields.set(nameOf(member.key), assigned);
    calls.set(nameOf(member.key), called);
  }
  for (let before = -1, count = 0; count !== before;) {
    before = count;
    count = 0;
    for (const [name, called] of calls) {
      const own = fields.get(name)!;
      for (const other of called) for (const field of fields.get(other) ?? []) own.add(field);
      count += own.size;
    }
  }
  return fields;
}

/** Calls `report` for each expression that may reassign a field after evaluating it. */
function checkClass(members: readonly Node[], report: (node: Node, field: string) => void): void {
  const assigned = assignedFields(members);
  const isCalledNow = (node: Node) => !CALLED_LATER.test(node.type);
  const mayReplace = (part: Node, field: string) =>
    isCalledNow(part) && [...nodesIn(part, isCalledNow)].some((node) => {
      if (node.type === "AwaitExpression") {
        return [...assigned].some(([name, fields]) => name !== "constructor" && fields.has(field));
      }
      return node.type === "CallExpression" &&
        assigned.get(ownMember(node.callee) ?? "")?.has(field);
    });
  const check = (node: Node, field: string | null, later: readonly Node[]) => {
    if (field !== null && later.some((part) => mayReplace(part, field))) report(node, field);
  };
  for (const node of members.flatMap((member) => [...nodesIn(member)])) {
    if (node.type === "AssignmentExpression") {
      const { left, operator, right } = node;
      const own = ownMember(left);
      const isRead = operator !== "=" && !SHORT_CIRCUITS.includes(operator);
      if (own !== null) check(node, isRead ? own : null, [right]);
      else if (left.type === "MemberExpression") {
        check(node, firstLookup(left.object), [left.property, right]);
      }
    } else if (node.type === "CallExpression" && node.callee.type === "MemberExpression") {
      check(node, firstLookup(node.callee.object), node.arguments);
    }
  }
}

const PLUGIN: Readonly<Deno.lint.Plugin> = {
  name: "walrus",
  rules: {
    "no-stale-field-read": {
      create: (context) => ({
        ClassBody({ body }) {
          // Unchecked cast: the rule traverses all node types generically.
          checkClass(body as unknown as Node[], (node, field) =>
            context.report({
              // Unchecked cast: it is one of the nodes that were passed in.
              node: node as unknown as Deno.lint.Node,
              message: `this.${field} is evaluated before a call that may reassign it`,
            }));
        },
      }),
    },
  },
};

/** Returns a message for each stale field read in a file. Only tests can call it. */
export function staleFieldReads({ path, text }: { path: string; text: string }): string[] {
  if (!CANDIDATE.test(text)) return [];
  return Deno.lint.runPlugin(PLUGIN, path, text).map(({ message, range }) => {
    const line = text.slice(0, range[0]).split("\n").length;
    return `${path}:${line} ${message}: assign the call's result to a variable first`;
  });
}
