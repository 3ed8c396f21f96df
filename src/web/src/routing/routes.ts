// The table of addresses. The code of a page is loaded when it is first shown.

import type { Component } from "svelte";

const modules = import.meta.glob<Component>("../pages/*/*Page.svelte", { import: "default" });

const ROUTES = {
  "": "now/NowPage",
  findings: "findings/FindingsPage",
  changes: "changes/ChangesPage",
  "changes/:revision": "changes/ChangePage",
  services: "services/ServicesPage",
  "services/:mesh/:kind/:name": "services/ServicePage",
  proxies: "proxies/ProxiesPage",
  "proxies/:mesh/:name": "proxies/ProxyPage",
  policies: "policies/PoliciesPage",
  "policies/:kind/:name": "policies/PolicyPage",
  "policies/:mesh/:kind/:name": "policies/PolicyPage",
  edit: "policies/EditPage",
  identity: "identity/IdentityPage",
  zones: "zones/ZonesPage",
  "zones/:name": "zones/ZonePage",
  "zones/:name/evacuation": "zones/EvacuationPage",
  "control-plane": "control-plane/ControlPlanePage",
};

export interface RouteMatch {
  /** The directory of the page, which is also its entry in the navigation. */
  section: string;
  params: Record<string, string>;
  load: () => Promise<Component>;
}

export function matchRoute(segments: string[]): RouteMatch | undefined {
  for (const [pattern, page] of Object.entries(ROUTES)) {
    const parts = pattern.split("/").filter(Boolean);
    const load = modules[`../pages/${page}.svelte`];
    if (!load || parts.length !== segments.length) continue;
    if (!parts.every((part, index) => part.startsWith(":") || part === segments[index])) continue;
    const params = parts.flatMap((part, index) => (part.startsWith(":") ? [[part.slice(1), segments[index]]] : []));
    return { section: page.slice(0, page.indexOf("/")), params: Object.fromEntries(params), load };
  }
}
