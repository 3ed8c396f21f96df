// Joins the permissions of a service's neighbors with the traffic that was measured.

import type { Schema } from "../../../api/client";
import type { Status, Tone } from "../../../design/tone";
import { explainHref } from "../../../explain/address";
import { links } from "../../../routing/links";
import { session } from "../../../session/session.svelte";
import { outcome, severity, sum, trafficTone, worstSeverity, type Totals } from "../../../traffic/rates";
import { fullName } from "../names";

export type Side = "callers" | "callees";
type Edge = Schema<"TrafficEdge">;

export const ACCESS: Record<Schema<"CallAccess">, Status> = {
  Allowed: { tone: "info", label: "Allowed" },
  Mixed: { tone: "warn", label: "Partly allowed" },
  Denied: { tone: "warn", label: "Denied" },
  NotPermitted: { tone: "neutral", label: "Not permitted" },
  Unknown: { tone: "neutral", label: "Unknown" },
};

/** The calls between the service and one neighbor. */
export interface Call {
  /** As the parameter `first` takes it. */
  key: string;
  neighbor: Schema<"Neighbor">;
  /** Absent if no call was seen. */
  traffic?: Totals;
  /** A value of `SEVERITY`. */
  severity: number;
  /** The explanation, or else the rule. */
  href?: string;
}

export function edgesOf(side: Side, report?: Schema<"TrafficReport">): Edge[] {
  const edges = [...((side === "callers" ? report?.callers : report?.outgoing) ?? [])];
  return edges.sort((a, b) => severity(b) - severity(a));
}

export function edgeKey(side: Side, edge: Edge): string {
  return side === "callers" ? `${edge.caller}@${edge.zone}` : edge.service.kri;
}

/** The address of the explanation of these calls, if there is one and the user may see it. It is about one that failed, if any did. */
export function explainEdge(edge: Edge, failed: Schema<"FailedCall">[] = []): string | undefined {
  if (!edge.service.type || !session.access.viewConfigDump) return undefined;
  const to = edge.routedFrom ? fullName(edge.routedFrom.kri) : `${fullName(edge.service.kri)}:${edge.port}`;
  return explainHref(
    edgeKey("callers", edge),
    to,
    severity(edge) || edge.traffic.denied ? failed.find((it) => it.workload === edge.caller) : undefined,
  );
}

/** `workload` is one of the service itself. */
export function callOf(
  side: Side,
  neighbor: Schema<"Neighbor">,
  all: Edge[],
  workload?: string,
  failed?: Schema<"FailedCall">[],
): Call {
  const key = side === "callers" ? `${neighbor.name}@${neighbor.zone}` : (neighbor.service ?? neighbor.name);
  const edges = all.filter((edge) => edgeKey(side, edge) === key);
  const decision = neighbor.decisions.find((it) => !it.access.allowed) ?? neighbor.decisions[0];
  const from = side === "callees" ? workload : neighbor.isWorkload && key;
  const to = decision?.kri ?? neighbor.service;
  const rule = decision?.access.rule;
  const explanation = edges[0]
    ? explainEdge(edges[0], side === "callers" ? failed : [])
    : from && to && session.access.viewConfigDump && explainHref(from, fullName(to));
  return {
    key,
    neighbor,
    traffic: edges.length ? sum(edges.map((edge) => edge.traffic)) : undefined,
    severity: worstSeverity(edges),
    href: explanation || (rule ? links.kri(rule.kri) : undefined),
  };
}

/** A neighbor that is known only by its traffic, as when the service has no ready proxy. */
export function neighborOf(side: Side, { caller, zone, service }: Edge): Schema<"Neighbor"> {
  const party =
    side === "callers"
      ? { name: caller, zone, service: null }
      : { name: service.displayName, zone: service.zone, service: service.type ? service.kri : null };
  return { ...party, spiffeId: null, isWorkload: side === "callers", access: "Unknown", decisions: [] };
}

/** The two lines on an edge of the graph. Only measured calls that succeed are green. */
export function describe(call: Call): { tone: Tone; traffic: string; rule: string } {
  const { access, decisions } = call.neighbor;
  const audited = decisions.find((it) => access === "Allowed" && it.access.reason === "AllowedWithShadowDeny");
  const policy = (audited ?? decisions.find((it) => it.access.allowed === (access === "Allowed")))?.access.rule?.name;
  const label = audited ? "in audit mode" : ACCESS[access].label.toLowerCase();
  const rule =
    policy && access !== "Mixed" ? `${label} by ${policy}` : access === "Unknown" ? "permission unknown" : label;
  if (!call.traffic) return { tone: "neutral", traffic: "", rule };
  const tone = trafficTone(call.severity, call.traffic);
  return {
    tone: tone === "ok" && (audited || access !== "Allowed") ? "neutral" : tone,
    traffic: outcome(call.traffic),
    rule,
  };
}
