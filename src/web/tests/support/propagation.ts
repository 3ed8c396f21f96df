// Changes that Envoy accepts or rejects, and the processes of Envoys.

import { readdirSync, readFileSync } from "node:fs";
import type { Mesh } from "./mesh";

export const PATCH_PATH = "/meshes/default/meshproxypatches/sticky-sessions";

/** Alters every proxy. Those with an outbound reject it, unless `tableSize` is a prime. */
export function maglevPatch(tableSize: number) {
  const value = `lbPolicy: MAGLEV\nmaglevLbConfig:\n  tableSize: ${tableSize}\n`;
  const appendModifications = [
    { cluster: { operation: "Patch", match: { origin: "outbound" }, value } },
    // With a valid cluster in the same response, Envoy would withhold its answer.
    { listener: { operation: "Patch", value: "perConnectionBufferLimitBytes: 65536" } },
  ];
  return {
    type: "MeshProxyPatch",
    mesh: "default",
    name: "sticky-sessions",
    spec: { default: { appendModifications } },
  };
}

export function changePage(written: Response): string {
  return `changes/${written.headers.get("kuma-revision")}`;
}

/** The Envoy of a Dataplane of the quickstart, for `whileFrozen`. */
export function envoyOf(mesh: Mesh, dataplane: string): { pid?: number } {
  const parent = (pid?: number) => Number(/^PPid:\s+(\d+)/m.exec(processFile(pid, "status"))?.[1]);
  const quickstart = parent(mesh.controlPlanes[0]?.pid);
  const all = readdirSync("/proc").map(Number).filter(Boolean);
  return {
    pid: all.find(
      (pid) => processFile(pid, "cmdline").includes(`/${dataplane}/`) && parent(parent(pid)) === quickstart,
    ),
  };
}

function processFile(pid: number | undefined, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, "utf8");
  } catch {
    // The process has exited.
    return "";
  }
}
