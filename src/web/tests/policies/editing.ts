// What the tests of the editor share.

import type { Page } from "@playwright/test";

export const TIMEOUT_PATH = "/meshes/default/meshtimeouts/slow";
export const EDIT_TIMEOUT = "edit?mesh=default&kind=MeshTimeout&name=slow";
export const IDLE = "spec.to[0].default.idleTimeout";

export function timeout(conf: object, name = "slow", workload = "client") {
  const targetRef = { kind: "Dataplane", labels: { "kuma.io/workload": workload } };
  return {
    type: "MeshTimeout",
    mesh: "default",
    name,
    spec: { targetRef, to: [{ targetRef: { kind: "Mesh" }, default: conf }] },
  };
}

export const field = (page: Page, label: string) => page.getByLabel(label, { exact: true });
export const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
