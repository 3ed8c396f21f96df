// Reads the manifest of a stored resource.

import { api, data } from "../api/client";
import { session } from "../session/session.svelte";
import type { ResourceName } from "./forms";

/** Also succeeds for a resource that does not exist. */
export function readManifest({ type, mesh, name }: ResourceName, signal?: AbortSignal, consistent?: boolean) {
  return data(api.GET("/_manifest", { params: { query: { type, mesh, name, consistent } }, signal }));
}

/** The path of a resource in the REST API. */
export function resourcePath({ type, mesh, name }: ResourceName): string {
  const kind = session.kind(type);
  const parent = kind?.scope === "Mesh" ? ["meshes", mesh] : [];
  return ["", ...parent, kind?.path ?? type, name].map(encodeURIComponent).join("/");
}
