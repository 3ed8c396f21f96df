// Reads the states of zones.

import { api, data, type Schema } from "../../api/client";
import { query } from "../../api/query.svelte";

type Zone = Schema<"ZoneSummary">;

/** The progress of a zone causes no write, so this also asks at an interval. */
export function queryZones() {
  return query((signal) => data(api.GET("/zones/_vitals", { signal })), {
    kinds: ["Zone", "ZoneInsight"],
    everyMs: 2000,
  });
}

export function refusals(zone: Zone) {
  return [
    ...(zone.refusedByZone ?? []).map((refusal) => ({ ...refusal, by: "The zone" })),
    ...(zone.refusedByGlobal ?? []).map((refusal) => ({ ...refusal, by: "The global control plane" })),
  ];
}

export function worstFirst(zones: Zone[]): Zone[] {
  const rank = (zone: Zone) => ["bad", "warn", "ok"].indexOf(zone.verdict.tone);
  return zones.toSorted((a, b) => rank(a) - rank(b));
}
