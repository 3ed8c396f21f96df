// Previews a write, and saves the same bytes if the resource is still the one that was previewed.

import { ApiError, TIMEOUT_MS, json, send, type Schema } from "../api/client";
import { valueAt } from "../manifest/field-path";
import { forPlatform, nameOf, objectName, type ResourceName } from "../manifest/forms";
import { readManifest, resourcePath } from "../manifest/stored";
import { parseManifest, toJson, toYaml } from "../manifest/yaml-text";

/** Each new status of the resource costs an attempt. After the last one, the user sees the error and can save again. */
const MAX_ATTEMPTS = 4;
export const JSON_BODY = { "content-type": "application/json" };

export interface Write extends ResourceName {
  verb: "apply" | "delete";
  /** A body for PUT or a Kubernetes object, as a value or as YAML text. */
  document?: unknown;
  /** The resource must not exist. */
  create?: boolean;
  /** The stored manifest must be this one. */
  base?: string;
}

export interface PreviewedWrite {
  verb: Write["verb"];
  resource: ResourceName;
  /** The JSON that was previewed, and the same as YAML. */
  body: string;
  yaml: string;
  current: Schema<"ManifestReport">;
  /** Absent if `current.readOnly` is set. */
  report?: Schema<"PreviewReport">;
}

/** Somebody else has written the resource. Nothing was saved. */
export class WriteConflict extends Error {}

/** With `effects: false`, it only checks the write. */
export function requestPreview(
  verb: Write["verb"],
  body: string,
  { effects = true, signal = AbortSignal.timeout(TIMEOUT_MS) } = {},
) {
  return json<Schema<"PreviewReport">>(`/preview?effects=${effects}`, {
    method: "POST",
    headers: JSON_BODY,
    body: `{"${verb}":[${body}]}`,
    signal,
  });
}

/** Throws `WriteConflict` or `ApiError`. */
export async function previewWrite({ verb, type, mesh, name, document, create, base }: Write): Promise<PreviewedWrite> {
  let resource = { type, mesh, name };
  let current = await readManifest(resource, AbortSignal.timeout(TIMEOUT_MS));
  let [body, yaml] = [toJson(resource), ""];
  if (verb === "apply") {
    const text = typeof document === "string" ? document : toYaml(document);
    const given = parseManifest(text).fields ?? {};
    const manifest = forPlatform(given, current);
    [resource, body, yaml] = [
      { ...resource, name: nameOf(manifest).name },
      toJson(manifest),
      manifest === given ? text : toYaml(manifest),
    ];
    if (resource.name !== name) current = await readManifest(resource, AbortSignal.timeout(TIMEOUT_MS));
  }
  if (create && current.stored) throw new WriteConflict(`${type} ${resource.name} already exists.`);
  if (base && base !== current.stored?.manifest) throw new WriteConflict(`${type} ${name} was changed meanwhile.`);
  return {
    verb,
    resource,
    body,
    yaml,
    current,
    report: current.readOnly ? undefined : await requestPreview(verb, body),
  };
}

/** Returns the revision of the write. Throws `WriteConflict` or `ApiError`. */
export async function saveWrite({ verb, resource, body, current }: PreviewedWrite): Promise<number> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const request = verb === "apply" ? { method: "PUT", body, signal } : { method: "DELETE", signal };
  for (let attempt = 1, { stored } = current; ; attempt++) {
    try {
      const response = await send(resourcePath(resource), {
        ...request,
        headers: { ...JSON_BODY, "if-match": `"${stored?.revision ?? 0}"` },
      });
      return Number(response.headers.get("kuma-revision"));
    } catch (thrown) {
      const error = ApiError.from(thrown);
      if (error.status === 0) error.message = "It may or may not have been saved. Look in Changes, or save again.";
      if (error.status !== 412 || attempt === MAX_ATTEMPTS) throw error;
    }
    stored = await readUnchanged({ resource, current }, signal);
  }
}

async function readUnchanged({ resource, current }: Pick<PreviewedWrite, "resource" | "current">, signal: AbortSignal) {
  const { stored } = await readManifest(resource, signal, true);
  if (stored?.manifest !== current.stored?.manifest)
    throw new WriteConflict(`${resource.type} ${resource.name} was changed after the preview.`);
  return stored;
}

/** Starts a rollout with the default stages, and returns its name. Throws `WriteConflict` or `ApiError`. */
export async function stageWrite(write: PreviewedWrite): Promise<string | undefined> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  await readUnchanged(write, signal);
  const body = `{"${write.verb}":[${write.body}],"rollout":{}}`;
  return (await json<Schema<"ApplyReport">>("/apply", { method: "POST", headers: JSON_BODY, body, signal })).rollout
    ?.name;
}

/** The same rollout as YAML for kubectl. */
export function toRolloutObject({ verb, resource: { type, mesh, name }, body, current }: PreviewedWrite): string {
  const [object, place] = [parseManifest(body).fields ?? {}, objectName(name, current)];
  const version =
    verb === "delete" ? { delete: true } : { labels: valueAt(object, ["metadata", "labels"]), spec: object.spec };
  const rollout = {
    type: "MeshRollout",
    mesh,
    name: `${place.name}-${Date.now().toString(36)}.${current.systemNamespace}`,
  };
  return toYaml(forPlatform({ ...rollout, spec: { policies: [{ type, ...place, ...version }] } }, current));
}
