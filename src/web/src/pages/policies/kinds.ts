// The kinds that these pages offer.

import type { Schema } from "../../api/client";
import { config } from "../../session/config";
import { session } from "../../session/session.svelte";

/** Secrets are never shown, and the others have their own pages. */
const NOT_LISTED = /(Secret|Insight|^Dataplane|^Workload|^Zone|^MeshService)$/;

export function kindGroups() {
  const listed = session.kinds.filter(({ name }) => !NOT_LISTED.test(name) && session.may("read", name));
  return [
    { label: "Policies", kinds: listed.filter((kind) => kind.policy) },
    { label: "Other resources", kinds: listed.filter((kind) => !kind.policy) },
  ];
}

/** On Kubernetes, the editor only needs a preview. */
export function mayCreate({ name }: Schema<"ResourceType">): boolean {
  return session.may(config.storeType === "kubernetes" ? "preview" : "write", name);
}
