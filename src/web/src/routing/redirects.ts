// The pages for resource identifiers (KRI) and for the addresses of Kuma's web interface.

import { api, data } from "../api/client";
import { session } from "../session/session.svelte";
import { links } from "./links";

/** Null if the path means nothing. Throws `ApiError` if it has the identifier of a resource that does not exist. */
export async function redirectTarget(segments: string[], signal: AbortSignal): Promise<string | null> {
  const kri = segments.find((segment) => segment.startsWith("kri_"));
  if (kri) {
    // The last part names a port or a rule of the resource.
    const path = { kri: `${kri.split("_", 6).join("_")}_` };
    return links.resource(await data(api.GET("/_kri/{kri}", { params: { path }, signal })));
  }
  const [first, name, ...rest] = segments;
  if (first === "meshes") return name ? inMesh(name, rest) : links.now();
  if (first === "zones" && name) return links.zone(name);
  if (first === "configuration" || first === "diagnostics") return links.controlPlane();
  if (first === "onboarding" || first === "index.html") return links.now();
  return ofKind("", first === "resources" ? segments.slice(1) : segments);
}

function inMesh(mesh: string, [section = "", ...rest]: string[]): string {
  const [name] = rest;
  if (section === "data-planes") return name ? links.proxy(mesh, name) : links.proxies({ mesh });
  if (section === "workloads" || section === "gateways") return links.proxies({ mesh });
  if (section === "policies" || section === "resources") return ofKind(mesh, rest) ?? links.policies({ mesh });
  return (rest.length > 1 && ofKind(mesh, rest)) || links.services({ mesh });
}

/** `path` is that of the REST API, or the same with hyphens: "mesh-services". */
function ofKind(mesh: string, [path = "", name]: string[]): string | null {
  const type = session.kinds.find((kind) => kind.path === path.replaceAll("-", ""))?.name;
  if (!type) return null;
  return name ? links.resource({ type, mesh, name }) : links.policies({ mesh, kind: type });
}
