// Reads the list of changes.

import { api, data, type Schema } from "../../api/client";
import { promptQuery } from "../../api/prompt-query.svelte";
import type { QueryOptions } from "../../api/query.svelte";
import type { paths } from "../../api/schema";
import { links } from "../../routing/links";
import { session } from "../../session/session.svelte";
import { capitalize } from "../../text/format";

/** Records are stored as the kind Config. Those of zones and of Kubernetes do not appear in the live stream. */
export const ON_NEW_RECORD: QueryOptions = {
  kinds: ["Config"],
  everyMs: session.mode === "global" || session.kubernetes ? 5_000 : undefined,
};

export function historyQuery(filters: () => paths["/history"]["get"]["parameters"]["query"]) {
  return promptQuery(
    (timeout, signal) => data(api.GET("/history", { params: { query: { ...filters(), timeout } }, signal })),
    (page) => page.unknown?.length ?? 0,
    ON_NEW_RECORD,
  );
}

export function changeLink({ revision, zone, type, mesh, name }: Schema<"HistoryEntry">): string {
  return links.change(revision, { zone, type, mesh, name });
}

/** "Updated MeshTimeout slow". */
export function changeTitle({ action, type, name }: Schema<"HistoryEntry">): string {
  return `${capitalize(action)} ${type} ${name}`;
}
