// Reads and edits a manifest as YAML text. Edits keep comments and unknown fields; integers are `bigint` and stay exact.

import {
  isCollection,
  isMap,
  isNode,
  isScalar,
  parseAllDocuments,
  parseDocument,
  stringify,
  visit,
  type Document,
} from "yaml";
import { isFields, type Fields, type Path } from "./field-path";

/** kubectl reads YAML 1.1, so `compat` quotes strings such as "no" and "on". */
const READ = { intAsBigInt: true, stringKeys: true, merge: true, prettyErrors: false, compat: "yaml-1.1" } as const;
const WRITE = { lineWidth: 0, flowCollectionPadding: false, aliasDuplicateObjects: false } as const;
const FIRST_FIELDS = [
  "apiVersion",
  "kind",
  "type",
  "mesh",
  "name",
  "namespace",
  "metadata",
  "labels",
  "targetRef",
  "matches",
];

export interface TextError {
  from: number;
  to: number;
  message: string;
}

export function parseManifest(text: string): { fields?: Fields; errors: TextError[] } {
  const [document, other] = readDocuments(text);
  const errors = document.errors.map(({ message, pos: [from, to] }) => ({ from, to, message }));
  const [start = 0] = other?.range ?? [];
  if (other) errors.push({ from: start, to: start, message: "The editor takes one resource. Remove the others." });
  visit(document, {
    Scalar(_, { source = "", value, range, type }) {
      // Readers disagree about 0443, and 1.10 would become 1.1.
      const isNumber = type === "PLAIN" && (typeof value === "bigint" || typeof value === "number");
      if (!range || !isNumber || source === String(value)) return;
      const message = `${source} is ambiguous. Write ${String(value)} for a number, or "${source}" for a text.`;
      errors.push({ from: range[0], to: range[1], message });
    },
  });
  if (errors.length) return { errors };
  try {
    const fields: unknown = document.toJS();
    // Throws for an alias that contains itself.
    toJson(fields);
    return isFields(fields)
      ? { fields, errors }
      : { errors: [{ from: 0, to: 0, message: "Expected the fields of a resource." }] };
  } catch (error) {
    return { errors: [{ from: 0, to: 0, message: String(error) }] };
  }
}

/** JSON with sorted fields, so that equal values have equal texts. */
export function toJson(value: unknown): string {
  if (typeof value === "bigint") return String(value);
  if (Array.isArray(value)) return `[${value.map(toJson).join(",")}]`;
  if (!isFields(value)) return JSON.stringify(value ?? null);
  const names = Object.keys(value).filter((name) => value[name] !== undefined);
  return `{${names
    .sort()
    .map((name) => `${JSON.stringify(name)}:${toJson(value[name])}`)
    .join(",")}}`;
}

/** YAML with the identifying fields first. */
export function toYaml(value: unknown): string {
  const rank = (key: unknown) => FIRST_FIELDS.indexOf(String(key)) + 1 || FIRST_FIELDS.length + 1;
  return stringify(value, { ...READ, ...WRITE, sortMapEntries: (a, b) => rank(a.key) - rank(b.key) }) ?? "";
}

/** Sets a field or an item; `undefined` removes it. */
export function setField(text: string, path: Path, value: unknown): string {
  return edit(text, (document) => {
    if (value === undefined) return void document.deleteIn(path);
    for (const [depth, key] of path.entries()) {
      const parent = document.getIn(path.slice(0, depth), true);
      if (!isCollection(parent))
        document.setIn(path.slice(0, depth), document.createNode(typeof key === "number" ? [] : {}));
      else if (!parent.items.length) parent.flow = false;
    }
    const [old, node] = [document.getIn(path, true), document.createNode(value)];
    if (isNode(old)) Object.assign(node, { comment: old.comment, commentBefore: old.commentBefore });
    document.setIn(path, node);
  });
}

export function renameField(text: string, path: Path, name: string): string {
  return edit(text, (document) => {
    const key = keyAt(document, path);
    if (key) Object.assign(key, { value: name, type: undefined });
  });
}

/** Where the name of a field is, or the first line of an item. */
export function rangeOf(text: string, path: Path): { from: number; to: number } {
  const [document] = readDocuments(text);
  const node = keyAt(document, path) ?? document.getIn(path, true);
  const [from, to] = (isNode(node) && node.range) || [0, 0];
  return { from, to: Math.min(to, `${text}\n`.indexOf("\n", from)) };
}

/** Writes the text again, so that YAML 1.1 and 1.2 read the same values. */
export const normalize = (text: string): string => edit(text, () => {});

/** The names in a map as the text has them. An object would put those first that are numbers. */
export function sortAsWritten(text: string, path: Path, names: string[]): string[] {
  const [document] = readDocuments(text);
  const position = (name: string) => keyAt(document, [...path, name])?.range?.[0] ?? text.length;
  return names.toSorted((a, b) => position(a) - position(b));
}

/** The documents that are not empty, or else one that is. */
function readDocuments(text: string): [Document, ...Document[]] {
  const isEmpty = ({ contents, errors }: Document) =>
    !errors.length && (!contents || (isScalar(contents) && !contents.source));
  const [first = parseDocument("", READ), ...others] = parseAllDocuments(text, READ).filter((it) => !isEmpty(it));
  return [first, ...others];
}

function keyAt(document: Document, path: Path) {
  const parent = document.getIn(path.slice(0, -1), true);
  const keys = isMap(parent) ? parent.items.map(({ key }) => key) : [];
  return keys.filter(isScalar).find((key) => key.value === path.at(-1));
}

function edit(text: string, change: (document: Document) => void): string {
  const [document] = readDocuments(text);
  // A change of one field must not change others through an alias, or hide those of a merge.
  visit(document, { Alias: (_, alias) => document.createNode(alias.toJS(document), WRITE) });
  const isMerge = ({ key }: { key: unknown }) => isScalar(key) && key.type === "PLAIN" && key.source === "<<";
  visit(document, {
    Map: (_, map) => (map.items.some(isMerge) ? document.createNode(map.toJS(document), WRITE) : undefined),
  });
  change(document);
  return document.toString(WRITE);
}
