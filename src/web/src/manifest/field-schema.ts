// The part of JSON Schema that kinds use.

import type { Path } from "./field-path";
import type { Platform } from "./forms";

export interface FieldSchema {
  type?: string | string[];
  description?: string;
  format?: string;
  default?: unknown;
  const?: string;
  enum?: string[];
  oneOf?: FieldSchema[];
  required?: string[];
  properties?: Record<string, FieldSchema>;
  additionalProperties?: FieldSchema;
  items?: FieldSchema;
}

/** An unknown field has an empty schema. */
export function schemaAt(root: FieldSchema, path: Path): FieldSchema {
  return path.reduce<FieldSchema>(
    (schema, key) =>
      (typeof key === "number" ? schema.items : (schema.properties?.[key] ?? schema.additionalProperties)) ?? {},
    root,
  );
}

/** All values that a field can have; empty if they are not a fixed list. */
export function choicesOf(schema: FieldSchema): string[] {
  if (schema.type === "boolean") return ["true", "false"];
  return schema.const ? [schema.const] : (schema.enum ?? schema.oneOf?.flatMap(choicesOf) ?? []);
}

/** The value of a field that was just added: its required parts and nothing else. */
export function initialValue(schema: FieldSchema): unknown {
  if (schema.type === "array") return [initialValue(schema.items ?? {})];
  if (schema.type !== "object") return schema.default ?? typedValue(schema, choicesOf(schema)[0] ?? "");
  return Object.fromEntries((schema.required ?? []).map((name) => [name, initialValue(schemaAt(schema, [name]))]));
}

/** The value for the text of an input. Invalid text stays a string, so that the API reports it. */
export function typedValue(schema: FieldSchema, text: string): unknown {
  const allows = (type: string) => !schema.type || [schema.type].flat().includes(type);
  if (allows("boolean") && /^(true|false)$/.test(text)) return text === "true";
  if (allows("integer") && /^(0|-?[1-9]\d*)$/.test(text)) return BigInt(text);
  return allows("number") && /^-?[\d.]+$/.test(text) && String(Number(text)) === text ? Number(text) : text;
}

/** The schema for the result of `forPlatform`. */
export function schemaForPlatform(schema: FieldSchema, platform: Platform): FieldSchema {
  if (!platform.kubernetes) return schema;
  const { type = {}, name = {}, labels = {}, mesh: _, ...rest } = schema.properties ?? {};
  const namespace = {
    type: "string",
    description: `A policy in \`${platform.systemNamespace}\` can apply to the whole mesh.`,
  };
  const names: Record<string, FieldSchema> = platform.systemNamespace ? { name, namespace } : { name };
  const metadata = {
    type: "object",
    required: Object.keys(names),
    properties: { ...names, labels, annotations: labels },
  };
  const properties = {
    apiVersion: { const: "kuma.io/v1alpha1" },
    kind: type,
    metadata,
    spec: rest.spec ?? { type: "object", properties: rest },
  };
  return { type: "object", required: Object.keys(properties), properties };
}
