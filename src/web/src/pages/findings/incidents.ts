// Groups findings by their root cause.

import type { Schema } from "../../api/client";

type Finding = Schema<"Finding">;

export interface Incident {
  root: Finding;
  effects: Finding[];
  isOpen: boolean;
}

/** The same problem can recur, so an effect belongs to the occurrence of its root cause that began nearest to it. */
export function groupIncidents(findings: Finding[]): Incident[] {
  const toIncident = (root: Finding): Incident => ({ root, effects: [], isOpen: !root.end });
  const incidents = findings.filter((it) => it.id === it.incident).map(toIncident);
  for (const effect of findings.filter((it) => it.id !== it.incident)) {
    const distance = ({ root }: Incident) => Math.abs(Date.parse(root.start) - Date.parse(effect.start));
    const [nearest] = incidents
      .filter(({ root }) => root.id === effect.incident)
      .sort((a, b) => distance(a) - distance(b));
    if (nearest) {
      nearest.effects.push(effect);
      nearest.isOpen ||= !effect.end;
    } else {
      incidents.push(toIncident(effect));
    }
  }
  return incidents;
}
