// Reads the traffic of the services of the selected mesh.

import { api, data, type Schema } from "../api/client";
import { query, type Query } from "../api/query.svelte";
import type { paths } from "../api/schema";
import { links } from "../routing/links";
import { session } from "../session/session.svelte";
import { WINDOW_SECONDS } from "./rates";

export type TrafficQuery = Query<Schema<"TrafficReport"> | undefined>;
type Filters = paths["/meshes/{mesh}/_traffic"]["get"]["parameters"]["query"];

/** The largest page of the API. It has the services with the most failures. */
export const MAX_SERVICES = 1000;

/** It has no data while `filters` returns undefined, or if the user may not view statistics. */
export function trafficQuery(filters: () => Filters, everyMs: number): TrafficQuery {
  return query(
    async (signal) => {
      const selected = session.access.viewStats && filters();
      if (!selected) return undefined;
      const params = { path: { mesh: session.mesh }, query: { window: String(WINDOW_SECONDS), ...selected } };
      return data(api.GET("/meshes/{mesh}/_traffic", { params, signal }));
    },
    { everyMs },
  );
}

/** Rates that are out of date are not shown. */
export const current = (traffic: TrafficQuery) => (traffic.stale ? undefined : traffic.data);

/** `passthrough` has no page. */
export function serviceLink({ type, name }: Schema<"TrafficService">): string | undefined {
  return type ? links.service(session.mesh, name, type) : undefined;
}
