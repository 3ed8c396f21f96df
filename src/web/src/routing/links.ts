// The address of each page and resource. Lists keep the selected mesh unless `search` names another.

import { session } from "../session/session.svelte";
import { basePath, queryString, type Search } from "./route.svelte";

const SERVICE_KINDS = ["MeshService", "MeshMultiZoneService", "MeshExternalService"];

function address(segments: string[], search: Search = {}): string {
  return basePath + segments.filter(Boolean).map(encodeURIComponent).join("/") + queryString(search);
}

const inMesh = (page: string) => (search?: Search) => address([page], { mesh: session.mesh, ...search });

export const links = {
  now: (search?: Search) => address([], search),
  findings: () => address(["findings"]),
  changes: (search?: Search) => address(["changes"], search),
  change: (revision: number | string, search?: Search) => address(["changes", String(revision)], search),
  services: inMesh("services"),
  service: (mesh: string, name: string, kind = "MeshService", search?: Search) =>
    address(["services", mesh, kind, name], search),
  proxies: inMesh("proxies"),
  proxy: (mesh: string, name: string, search?: Search) => address(["proxies", mesh, name], search),
  policies: inMesh("policies"),
  policy: (mesh: string, kind: string, name: string, search?: Search) =>
    address(["policies", mesh, kind, name], search),
  /** The editor for `kind` and `name`, or for the proposed resource in `yaml`. */
  edit: inMesh("edit"),
  identity: inMesh("identity"),
  zones: () => address(["zones"]),
  zone: (name: string) => address(["zones", name]),
  evacuation: (zone: string) => address(["zones", zone, "evacuation"], { mesh: session.mesh }),
  controlPlane: () => address(["control-plane"]),
  /** An address that looks up the identifier, and then shows the page of its resource. */
  kri: (kri: string) => address(["kri", kri]),

  /** The page that shows a resource of any kind. */
  resource({ type, mesh, name }: { type: string; mesh?: string | null; name: string }): string {
    if (type === "Zone" || type === "ZoneInsight") return links.zone(name);
    if (type === "Dataplane" || type === "DataplaneInsight") return links.proxy(mesh ?? "", name);
    if (type === "MeshRollout") return links.changes({ rollout: name });
    if (SERVICE_KINDS.includes(type)) return links.service(mesh ?? "", name, type);
    return links.policy(mesh ?? "", type, name);
  },
};
