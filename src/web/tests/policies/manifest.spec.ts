// Tables for the pure parts of the editor. They need no browser.

import { expect, test } from "@playwright/test";
import { suggest } from "../../src/editor/completion";
import { formatPath, locateError, parsePath, valueAt, type Path } from "../../src/manifest/field-path";
import { typedValue, type FieldSchema } from "../../src/manifest/field-schema";
import { forKubectlApply, forPlatform } from "../../src/manifest/forms";
import { incomingChanges } from "../../src/manifest/merge";
import { parseManifest, setField, sortAsWritten, toJson, toYaml } from "../../src/manifest/yaml-text";

const read = (text: string) => parseManifest(text).fields ?? {};

test("an edit keeps comments, unknown fields and large numbers", () => {
  for (const [text, path, value, expected] of [
    ["# why\na: 1 # unit\nx: 18446744073709551615", "a", "5s", "# why\na: 5s # unit\nx: 18446744073709551615"],
    ["a:", "a.b", 1n, "a:\n  b: 1"],
    ["a: []", "a[0]", { b: "no" }, 'a:\n  - b: "no"'],
    ["a: x", "a", "80", 'a: "80"'],
    ["a: [1, 2]", "a[0]", undefined, "a: [2]"],
    ["a: &x {k: 1}\nb: *x", "b.k", 2n, "a: &x {k: 1}\nb:\n  k: 2"],
  ] as const) {
    expect(setField(text, parsePath(path), value)).toBe(`${expected}\n`);
  }
  expect(toJson(read("b: 9007199254740993\na: 0.5"))).toBe('{"a":0.5,"b":9007199254740993}');
  expect(["7", "07", "7.5"].map((text) => typedValue({ type: ["integer", "string"] }, text))).toEqual([
    7n,
    "07",
    "7.5",
  ]);
});

test("merge keys and separators are read as kumactl reads them", () => {
  const text = "---\n# none\n---\na: &x {k: {l: 1, m: 2}}\nb: {<<: *x, n: 3}\n---\n";
  expect(toJson(read(text).b)).toBe('{"k":{"l":1,"m":2},"n":3}');
  expect(toJson(read(setField(text, ["b", "k", "l"], 5n)))).toBe(
    '{"a":{"k":{"l":1,"m":2}},"b":{"k":{"l":5,"m":2},"n":3}}',
  );
  expect(sortAsWritten("a: {app: x, 1st: y, 2: z}", ["a"], ["2", "app", "1st"])).toEqual(["app", "1st", "2"]);
});

test("an edit of one field of a random policy leaves all others unchanged", () => {
  const TEXTS = ["no", "on", "010", "1.10", "1e3", "", "null", "a: b", "# c", "x\ny\n", " d", "*e", "2026-01-01", "é"];
  const NAMES = ["a", "1", "02", "no", "kuma.io/zone", "x y", "to", "null"];
  for (let seed = 1; seed <= 500; seed++) {
    let state = seed;
    const below = (limit: number) => (state = (state * 48271) % 2147483647) % limit;
    const pick = <T>(items: T[]) => items[below(items.length)];
    const leaves: Path[] = [];
    const drawScalar = () => pick<unknown>([pick(TEXTS), BigInt(below(9)), 2n ** 63n, below(2) > 0]);
    const draw = (path: Path): unknown => {
      const shape = path.length ? below(5 - path.length) : 2;
      if (!shape) return (leaves.push(path), drawScalar());
      const size = 1 + below(3);
      if (shape === 1) return Array.from({ length: size }, (_, index) => draw([...path, index]));
      const first = below(NAMES.length - size);
      return Object.fromEntries(NAMES.slice(first, first + size).map((name) => [name, draw([...path, name])]));
    };
    const spec = draw([]);
    const expected = { spec, copy: structuredClone(spec), merged: structuredClone(spec) };
    const text = `${toYaml({ spec }).replace("spec:", "spec: &s")}copy: *s\nmerged:\n  <<: *s\n`;
    const path = [pick(Object.keys(expected)) ?? "", ...(pick(leaves) ?? [])];
    const value = drawScalar();
    Reflect.set(Object(valueAt(expected, path.slice(0, -1))), path.at(-1) ?? "", value);
    expect(toJson(read(setField(text, path, value))), `seed ${seed}`).toBe(toJson(expected));
  }
});

test("a text that is not one resource has an error", () => {
  for (const text of ["", "- a", "a: 1\na: 2", "a: 1\n---\nb: 1", "a: *x", "a: &x [*x]", "a: 0443", "a: 1.10"]) {
    expect(parseManifest(text).errors, text).not.toEqual([]);
  }
});

test("an error is placed at its field or at the nearest parent", () => {
  const manifest = read("{metadata: {labels: {a.io/b: c}}, spec: {to: [{idle: 1x}]}}");
  for (const [field, message, expected] of [
    ["spec.to[0].idle", "bad", "spec.to[0].idle = bad"],
    ["spec.to[0].ref.kind", "required", "spec.to[0] = ref.kind: required"],
    ['labels["a.io/b"]', "bad", 'metadata.labels["a.io/b"] = bad'],
    ["", 'invalid MeshTimeout object: "spec.to[0].idle: unit \\"x\\""', 'spec.to[0].idle = unit "x"'],
    ["", "Quota exceeded: too many", " = Quota exceeded: too many"],
  ] as const) {
    const error = locateError(manifest, { field, message });
    expect(`${formatPath(error.path)} = ${error.message}`).toBe(expected);
  }
});

test("a merge takes separate changes, and asks about the others", () => {
  for (const [base, mine, theirs, expected] of [
    ["{a: 1, b: 1}", "{a: 2, b: 1}", "{a: 1, b: 2}", "take b"],
    ["a: 1", "a: 2", "a: 2", ""],
    ["a: 1", "a: 2", "a: 3", "ask a"],
    ["a: {b: 1}", "a: {b: 2}", "{}", "ask a"],
    ["{}", "a: {b: 1}", "a: {c: 1}", "take a.c"],
    ["a: [1]", "a: [1, 2]", "a: [1, 3]", "take a[2]"],
    ["a: [1, 2]", "a: [3, 2]", "a: [1, 4]", "take a[1]"],
    ["a: [{b: 1}, {b: 2}]", "a: [{b: 1, c: 1}, {b: 2}]", "a: [{b: 2}, {b: 1}]", "ask a"],
    ["a: [{b: 1}]", "a: [{b: 1, c: 1}]", "a: [{b: 0}, {b: 1}]", "ask a"],
    ["a: [{targetRef: x, b: 1}]", "a: [{targetRef: x, b: 2}]", "a: [{targetRef: z, b: 1}]", "ask a[0]"],
    ["a: [{targetRef: x}]", "a: [{targetRef: x, b: 2}]", "a: [{targetRef: x, c: 1}]", "take a[0].c"],
  ] as const) {
    const changes = incomingChanges(read(base), read(mine), read(theirs));
    expect(changes.map(({ conflict, path }) => `${conflict ? "ask" : "take"} ${formatPath(path)}`).join(), theirs).toBe(
      expected,
    );
  }
});

test("completion offers the missing fields and the values at the cursor", () => {
  const item: FieldSchema = { properties: { kind: { enum: ["A", "B"] }, tls: { type: "boolean" } } };
  const schema: FieldSchema = { properties: { to: { items: item }, codes: { items: { enum: ["5xx"] } } } };
  for (const [text, expected] of [
    ["|", "to,codes"],
    ["|\ncodes: []", "to"],
    ["to:\n  - |", "kind,tls"],
    ["to:\n- kind: A\n# note\n  t|", "tls"],
    ["to:\n  - kind: A\n  - |\n  - tls: true", "kind,tls"],
    ["to:\n  - kind: |", "A,B"],
    ["to:\n  - kind: A\n    tls: t|", "true,false"],
    ["codes:\n  - |", "5xx"],
    ["# t|", ""],
  ] as const) {
    const { options } = suggest(schema, text.replace("|", ""), text.indexOf("|"));
    expect(options.map(({ label }) => label).join(), text).toBe(expected);
  }
});

test("a Kubernetes object has the name, namespace and mesh of its resource", () => {
  for (const [document, systemNamespace, expected] of [
    [
      "{name: a.b.shop, mesh: m, spec: {}}",
      "system",
      "{metadata: {name: a.b, namespace: shop, labels: {kuma.io/mesh: m}}, spec: {}}",
    ],
    ["{name: a, spec: {}}", "system", "{metadata: {name: a, namespace: system}, spec: {}}"],
    ["{name: a.b, enabled: true}", undefined, "{metadata: {name: a.b}, spec: {enabled: true}}"],
  ] as const) {
    expect(forPlatform(read(document), { kubernetes: true, systemNamespace })).toEqual({
      apiVersion: "kuma.io/v1alpha1",
      ...read(expected),
    });
  }
  expect(forKubectlApply("spec: {a: on, to: [{}]}", read("spec: {b: 1, to: [{c: 1}]}"))).toBe(
    'spec: {a: "on", to: [{}], b: null}\n',
  );
});
