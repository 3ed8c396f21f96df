// What the control plane writes into the page about itself.

interface PageConfig {
  /** May be relative to the base of the page. */
  apiUrl: string;
  version: string;
  release: string;
  mode: "zone" | "global";
  zone?: string;
  /** Whether this zone has a global control plane. */
  federated: boolean;
  environment: "universal" | "kubernetes";
  storeType: string;
  apiReadOnly: boolean;
  singleSignOn: boolean;
  /** URL templates with {mesh}, {zone}, {namespace}, {service} and {dataplane}. */
  links: { serviceDashboard?: string; proxyDashboard?: string; traces?: string };
}

export const config: PageConfig = JSON.parse(document.getElementById("kuma-config")?.textContent ?? "");
