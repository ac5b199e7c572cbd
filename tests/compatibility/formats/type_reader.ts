/**
 * Reads the shapes for `json_shapes.ts` with TypeScript's compiler.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import ts from "../../tools/typescript.ts";
import { ROOT } from "../releases.ts";
import type { Declarations } from "./codecs.ts";
import { formatSources } from "./sources.ts";
import type { JsonShapes } from "./json_shapes.ts";

/** The interfaces that are stored as JSON. */
const STORED = /^export interface (Identity|SavedClassic|SavedConsumers|SegmentHeader)\b/m;

/**
 * Returns the shapes of this build.
 * @throws {Error} if the type of a JSON RPC can't be determined.
 */
export function readShapes(methods: Declarations["methods"]): JsonShapes {
  const files = [...formatSources()].filter(([, text]) =>
    text.includes("defineService(") || STORED.test(text)
  )
    .map(([path]) => fileURLToPath(new URL(path, ROOT)));
  const program = ts.createProgram(files, {
    strict: true,
    target: ts.ScriptTarget.ESNext,
    module: ts.ModuleKind.Preserve,
    lib: ["lib.esnext.d.ts"],
    types: [],
  });
  const checker = program.getTypeChecker();
  const shapes: JsonShapes = {};
  const describe = (type: ts.Type, path: string) =>
    addShape(type, { checker, path, shapes, parents: [] });
  const bodies = new Map<string, readonly ts.Type[]>();
  const visit = (node: ts.Node): void => {
    if (ts.isInterfaceDeclaration(node) && STORED.test(node.getText())) {
      describe(checker.getTypeAtLocation(node), node.name.text);
    } else if (ts.isCallExpression(node) && node.expression.getText() === "defineService") {
      const service = (node.arguments[0] as ts.StringLiteral).text;
      for (const method of checker.getTypeAtLocation(node).getProperties()) {
        const type = checker.getTypeOfSymbol(method) as ts.TypeReference;
        bodies.set(`${service}.${method.name}`, checker.getTypeArguments(type));
      }
    } else node.forEachChild(visit);
  };
  for (const file of files) visit(program.getSourceFile(file)!);
  for (const name of new Set([...Object.keys(methods), ...bodies.keys()])) {
    const method = methods[name];
    const [request, response] = bodies.get(name) ?? [];
    if (!method || !request) {
      throw new Error(`Declare the RPC ${name} with defineService() in a top-level constant.`);
    }
    if (method.request.startsWith("json")) describe(request, `${name} request`);
    if (method.response.startsWith("json") && !method.isOneWay) {
      describe(response!, `${name} response`);
    }
  }
  return shapes;
}

function addShape(
  type: ts.Type,
  context: { checker: ts.TypeChecker; shapes: JsonShapes; path: string; parents: ts.Type[] },
): void {
  const { checker, parents, path, shapes } = context;
  const add = (name: string) => {
    shapes[path] = [...new Set(shapes[path]).add(name)].sort();
  };
  const addChild = (child: ts.Type, key: string | number) =>
    addShape(child, { ...context, path: `${path}/${key}`, parents: [...parents, type] });
  if (type.flags & ts.TypeFlags.Any) throw new Error(`${path} has the type any. Declare its type.`);
  if (type.isUnion()) return type.types.forEach((each) => addShape(each, context));
  if (!(type.flags & ts.TypeFlags.StructuredType)) return add(checker.typeToString(type));
  if (parents.includes(type)) return add("recursive");
  if (checker.isArrayType(type) || checker.isTupleType(type)) {
    add("array");
    return checker.getTypeArguments(type as ts.TypeReference).forEach(addChild);
  }
  add("object");
  for (const index of checker.getIndexInfosOfType(type)) addChild(index.type, "*");
  for (const field of type.getProperties()) addChild(checker.getTypeOfSymbol(field), field.name);
}
