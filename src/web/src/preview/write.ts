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
  /** It reaches all proxies at once, even if the mesh stages its changes. */
  skipStages?: boolean;
  /** The resources that a Mesh is restored with, in place of its default policies. */
  contents?: unknown[] | null;
}

export interface PreviewedWrite {
  verb: Write["verb"];
  resource: ResourceName;
  /** The JSON that was previewed, and the same as YAML. */
  body: string;
  yaml: string;
  /** The body for `/preview` and `/apply`. */
  request: string;
  /** Whether other resources are written with this one. */
  hasContents: boolean;
  skipStages: boolean;
  current: Schema<"ManifestReport">;
  /** Absent if `current.readOnly` is set. */
  report?: Schema<"PreviewReport">;
}

/** Somebody else has written the resource. Nothing was saved. */
export class WriteConflict extends Error {}

/** The body for `/preview` and `/apply`. The user confirms what goes with a Mesh after its preview has listed that. */
function toRequest({ verb, type, contents }: Write, body: string): string {
  if (contents) return `{"apply":[${[body, ...contents.map(toJson)].join()}],"skipDefaults":true}`;
  return `{"${verb}":[${body}]${verb === "delete" && type === "Mesh" ? ',"cascade":true' : ""}}`;
}

/** With `effects: false`, it only checks the write. */
export function requestPreview(request: string, { effects = true, signal = AbortSignal.timeout(TIMEOUT_MS) } = {}) {
  return json<Schema<"PreviewReport">>(`/preview?effects=${effects}`, {
    method: "POST",
    headers: JSON_BODY,
    body: request,
    signal,
  });
}

/** Throws `WriteConflict` or `ApiError`. */
export async function previewWrite(write: Write): Promise<PreviewedWrite> {
  const { verb, type, mesh, name, document, create, base } = write;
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
  const request = toRequest(write, body);
  return {
    verb,
    resource,
    body,
    yaml,
    request,
    hasContents: Boolean(write.contents),
    skipStages: Boolean(write.skipStages),
    current,
    report: current.readOnly ? undefined : await requestPreview(request),
  };
}

/** Returns the revision of the write. Throws `WriteConflict` or `ApiError`. */
export async function saveWrite(write: PreviewedWrite): Promise<number> {
  const { verb, resource, body, current, report } = write;
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  if (write.hasContents) {
    await readUnchanged(write, signal);
    const request = { method: "POST", headers: JSON_BODY, body: write.request, signal };
    return Number((await send("/apply?skipStages=true", request)).headers.get("kuma-revision"));
  }
  const flags = { cascade: Boolean(report?.resources[0]?.contents), skipStages: write.skipStages };
  const query = Object.entries(flags).flatMap(([name, isSet]) => (isSet ? [`${name}=true`] : []));
  const request = verb === "apply" ? { method: "PUT", body, signal } : { method: "DELETE", signal };
  for (let attempt = 1, { stored } = current; ; attempt++) {
    try {
      const response = await send([resourcePath(resource), query.join("&")].filter(Boolean).join("?"), {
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
