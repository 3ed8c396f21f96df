// The pages that the navigation and the search list.

import { links } from "./links";

export const OVERVIEW = [
  { id: "now", label: "Now", link: links.now },
  { id: "findings", label: "Findings", link: links.findings },
  { id: "changes", label: "Changes", link: links.changes },
] as const;
export const MESH = [
  { id: "services", label: "Services", link: links.services },
  { id: "proxies", label: "Proxies", link: links.proxies },
  { id: "policies", label: "Policies", link: links.policies },
  { id: "identity", label: "Identity", link: links.identity },
] as const;
export const SYSTEM = [
  { id: "zones", label: "Zones", link: links.zones },
  { id: "control-plane", label: "Control plane", link: links.controlPlane },
] as const;
