// The two forms of a manifest: the document of the REST API, and the Kubernetes object.

import { fieldsOf, isFields, valueAt, type Fields, type Path } from "./field-path";
import { normalize, parseManifest, setField, toYaml } from "./yaml-text";

/** `name` is the stored name, which ends in the namespace on Kubernetes. */
export interface ResourceName {
  type: string;
  mesh: string;
  name: string;
}

/** Where resources of a kind are stored. Kinds without a namespace have no `systemNamespace`. */
export interface Platform {
  kubernetes: boolean;
  systemNamespace?: string;
}

export function nameOf(manifest: Fields): ResourceName {
  const text = (...path: Path) => String(valueAt(manifest, path) ?? "");
  if (!("kind" in manifest)) return { type: text("type"), mesh: text("mesh"), name: text("name") };
  const name = [text("metadata", "name"), text("metadata", "namespace")].filter(Boolean).join(".");
  return { type: text("kind"), mesh: text("metadata", "labels", "kuma.io/mesh"), name };
}

/** Splits a stored name. A name without a namespace is in the system namespace. */
export function objectName(stored: string, { systemNamespace }: Platform): { name: string; namespace?: string } {
  if (!systemNamespace) return { name: stored };
  const [, name = stored, namespace = systemNamespace] = /^(.+)\.([^.]+)$/.exec(stored) ?? [];
  return { name, namespace };
}

/** The manifest in the form that the platform takes. */
export function forPlatform(manifest: Fields, platform: Platform): Fields {
  if (!platform.kubernetes || "kind" in manifest) return manifest;
  const { type, mesh, name, labels, ...rest } = manifest;
  const all = { ...fieldsOf(labels), ...(mesh ? { "kuma.io/mesh": mesh } : {}) };
  const metadata = { ...objectName(String(name), platform), ...(Object.keys(all).length ? { labels: all } : {}) };
  return { apiVersion: "kuma.io/v1alpha1", kind: type, metadata, ...("spec" in rest ? rest : { spec: rest }) };
}

/** The same from JSON or YAML text to YAML. */
export function yamlForPlatform(text: string, platform: Platform): string {
  const { fields } = parseManifest(text);
  return fields ? toYaml(forPlatform(fields, platform)) : text;
}

/** Sets removed fields to null. Otherwise `kubectl apply` keeps those that it did not write itself. */
export function forKubectlApply(yaml: string, stored: Fields): string {
  return removedFields(stored, parseManifest(yaml).fields, []).reduce(
    (text, path) => setField(text, path, null),
    normalize(yaml),
  );
}

function removedFields(before: unknown, after: unknown, path: Path): Path[] {
  if (after === undefined) return [path];
  if (!isFields(before) || !isFields(after)) return [];
  return Object.keys(before).flatMap((key) => removedFields(before[key], after[key], [...path, key]));
}
