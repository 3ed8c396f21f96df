// Paths of fields in a manifest, and the errors that belong to them.

export type Path = (string | number)[];
export type Fields = Record<string, unknown>;

export interface FieldError {
  /** An existing field; empty for the whole manifest. */
  path: Path;
  message: string;
}

export function isFields(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** The fields of a mapping. Other values have none. */
export const fieldsOf = (value: unknown): Fields => (isFields(value) ? value : {});

export function valueAt(root: unknown, path: Path): unknown {
  return path.reduce<unknown>(
    (value, key) => (value instanceof Object && Object.hasOwn(value, key) ? Reflect.get(value, key) : undefined),
    root,
  );
}

/** As the API writes it: `spec.to[0].labels["kuma.io/zone"]`. */
export function formatPath(path: Path): string {
  const parts = path.map((key) =>
    typeof key === "string" && /^\w+$/.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`,
  );
  return parts.join("").replace(/^\./, "");
}

export function parsePath(text: string): Path {
  return [...text.matchAll(/\[(\d+)\]|\["(.*?)"\]|[^.[\]]+/g)].map(([name, index, key]) =>
    index ? Number(index) : (key ?? name),
  );
}

/** Places an error of the API at its field, or at the nearest parent if that field is missing. */
export function locateError(manifest: unknown, { field, message }: { field: string; message: string }): FieldError {
  // Like Kuma, the API names a field that it cannot decode only in the message.
  const quoted = field ? null : /[" ](\w+(?:\.\w+|\[\d+\])+): (.*?)"?$/.exec(message);
  const text = (quoted?.[2]?.replaceAll('\\"', '"') ?? message).replace(/^in body /, "");
  const named = parsePath(quoted?.[1] ?? field);
  const exists = (path: Path) => valueAt(manifest, path) !== undefined;
  const parent = [[], ["metadata"], ["spec"]].find((parent) => exists([...parent, ...named.slice(0, 1)])) ?? [];
  const whole = [...parent, ...named];
  const path = whole.filter((_, index) => exists(whole.slice(0, index + 1)));
  const missing = formatPath(whole.slice(path.length));
  return { path, message: missing ? `${missing}: ${text}` : text };
}
