// Suggests fields and values. It follows the indentation, because YAML is rarely valid while somebody types.

import type { Path } from "../manifest/field-path";
import { choicesOf, schemaAt, type FieldSchema } from "../manifest/field-schema";

export interface Suggestion {
  label: string;
  /** The inserted text, if it is not the label. */
  apply?: string;
  info?: string;
}

/** A field name or a dash, with its column. A dash counts half a column more, because lists need not be indented. */
interface Level {
  column: number;
  key: string | 0;
}

/** The suggestions at a position, and the start of the word that they replace. */
export function suggest(root: FieldSchema, text: string, position: number): { from: number; options: Suggestion[] } {
  const above = text.slice(0, position).split("\n");
  const line = /^((?: *- )* *)(?:([\w./-]+): +)?(\w*)$/.exec(above.at(-1) ?? "");
  if (!line) return { from: position, options: [] };
  const [, indentation = "", key, word = ""] = line;
  const [from, column, before] = [position - word.length, indentation.length, above.flatMap(levelsOf).reverse()];
  const schema = schemaAt(root, parentsOf(before, key ? Infinity : column));
  if (key || !schema.properties) return { from, options: choicesOf(schema).map((label) => ({ label })) };
  const [rest = "", ...below] = text.slice(position).split("\n");
  const present = [before, below.flatMap(levelsOf)].flatMap((levels) => siblingsOf(levels, column));
  const nested = `:\n${" ".repeat(column + 2)}`;
  const ending = ({ type }: FieldSchema) =>
    rest.includes(":") ? "" : type === "array" ? `${nested}- ` : type === "object" ? nested : ": ";
  const missing = Object.entries(schema.properties).filter(([name]) => !present.includes(name));
  return {
    from,
    options: missing.map(([label, field]) => ({
      label,
      apply: label + ending(field),
      info: field.description?.replaceAll("`", ""),
    })),
  };
}

function levelsOf(line: string): Level[] {
  const [, indentation = "", key] = /^((?: *-(?: |$))* *)(?:([\w./-]+):(?: |$))?/.exec(line) ?? [];
  const dashes = [...indentation.matchAll(/-/g)].map(({ index }): Level => ({ column: index + 0.5, key: 0 }));
  return key ? [...dashes, { column: indentation.length, key }] : dashes;
}

function parentsOf(nearestFirst: Level[], column: number): Path {
  const path: Path = [];
  for (const level of nearestFirst) {
    if (level.column >= column) continue;
    path.unshift(level.key);
    column = level.column;
  }
  return path;
}

function siblingsOf(nearestFirst: Level[], column: number): Path {
  const end = nearestFirst.findIndex((level) => level.column < column);
  return nearestFirst
    .slice(0, end < 0 ? undefined : end)
    .filter((level) => level.column === column)
    .map(({ key }) => key);
}
