// The names of services, as people and kumactl write them.

import type { Schema } from "../../api/client";

export const KIND_LABELS: Record<string, string> = {
  MeshService: "In one zone",
  MeshMultiZoneService: "Multi-zone",
  MeshExternalService: "External",
};

const LOCATIONS: Record<string, string> = { msvc: "", mzsvc: "any", extsvc: "external" };

/** `name[.namespace]` */
export function shortName({ displayName, namespace }: Schema<"ServiceSummary">): string {
  return namespace ? `${displayName}.${namespace}` : displayName;
}

/** `name[.namespace][@zone|@any|@external][:port]` for the identifier of a service or port. */
export function fullName(kri: string): string {
  const [, kind = "", , zone, namespace, name, ...section] = kri.split("_");
  const part = (mark: string, text?: string) => (text ? mark + text : "");
  return name + part(".", namespace) + part("@", LOCATIONS[kind] || zone) + part(":", section.join("_"));
}

/** "zone east", "multi-zone" or "external". */
export function place(zone: string, kri?: string | null): string {
  if (kri?.startsWith("kri_mzsvc_")) return "multi-zone";
  return kri?.startsWith("kri_extsvc_") ? "external" : zone && `zone ${zone}`;
}

export function portList({ ports }: Schema<"ServiceSummary">): string {
  return ports.map(({ port, protocol }) => `${port}/${protocol}`).join(", ");
}
