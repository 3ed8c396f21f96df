// The state of a zone in words.

import { api, data, type Schema } from "../../api/client";
import { query } from "../../api/query.svelte";
import type { Status, Verdict } from "../../design/tone";
import { count } from "../../text/format";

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

export function zoneStatus(zone: Zone): Status & Verdict {
  const status = (tone: Status["tone"], label: string, predicate: string, detail: string) => ({
    tone,
    label,
    detail,
    title: `Zone ${zone.name} ${predicate}.`,
  });
  if (zone.unconfirmed) {
    return status("warn", "Unknown", "may be cut off", "It was connected to a replica that does not answer.");
  }
  if (!zone.online) {
    const detail = "It gets no changes, and what you see of it is out of date. Run `kumactl check` in the zone.";
    return status("bad", "Cut off", "is cut off", detail);
  }
  if (refusals(zone).length) {
    const detail = "The receiver keeps its previous copy. Correct or delete the refused resources.";
    return status("bad", "Refused resources", `could not sync ${count(refusals(zone).length, "resource")}`, detail);
  }
  if (zone.behind) {
    const detail = "It has not confirmed the latest changes. If this lasts, run `kumactl check` in the zone.";
    return status("warn", "Behind", `is ${count(zone.behind, "change")} behind`, detail);
  }
  if (!zone.enabled) {
    return status(
      "warn",
      "Disabled",
      "is disabled",
      "Other zones do not call its services until the Zone has `enabled: true`.",
    );
  }
  if (zone.acknowledged !== undefined && zone.acknowledged < (zone.sent ?? 0)) {
    const detail = "The zone has stored all changes. If this lasts, look at its proxies.";
    return status("warn", "Proxies behind", "has proxies that do not run the latest change", detail);
  }
  return status("ok", "Up to date", "is connected and up to date", "It has stored all changes.");
}

export function worstFirst(zones: Zone[]): Zone[] {
  const rank = (zone: Zone) => ["bad", "warn", "ok"].indexOf(zoneStatus(zone).tone);
  return zones.toSorted((a, b) => rank(a) - rank(b));
}

export function zonesVerdict({ items, unknown }: Schema<"ZoneSummaries">): Verdict {
  const [worst, ...others] = worstFirst(items)
    .map(zoneStatus)
    .filter(({ tone }) => tone !== "ok");
  if (worst)
    return others.length
      ? { ...worst, title: `${worst.title} ${count(others.length, "more zone needs", "more zones need")} attention.` }
      : worst;
  if (!items.length) return { tone: "neutral", title: "No zone has joined yet.", detail: "Proxies connect to zones." };
  return {
    tone: unknown?.length ? "warn" : "ok",
    title: "All zones are connected and up to date.",
    detail: `${count(items.length, "zone has", "zones have")} stored all changes of the global control plane.`,
  };
}
