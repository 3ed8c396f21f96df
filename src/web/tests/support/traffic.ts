// The traffic of a mesh that is too large to start.

import type { Schema } from "../../src/api/client";

const SERVICES = 1000;
/** Each calls the next, and half of these calls fail. All other calls have 1% of errors. */
const CHAIN = [40, 341, 742];

const judge = (index: number) => (CHAIN.includes(index) ? ("error" as const) : undefined);

function rates(requests: number, failing: number): Schema<"TrafficRates"> {
  const errors = requests * failing;
  return {
    requests,
    errors,
    denied: 0,
    errorThreshold: requests / 20,
    clientErrors: 0,
    cancelled: 0,
    stalled: 0,
    statuses: [],
    retries: 0,
    failedConnects: 0,
    waiting: 0,
    successPercent: 100 - 100 * failing,
    causes: errors ? [{ cause: "Timeout", label: "timeout", rate: errors }] : [],
    latency: { p50Ms: 4, p95Ms: 20, p99Ms: 48 },
  };
}

/** 1,000 services, each of which calls up to 20 others. */
export function largeMesh({ zones = 1, namespaces = 0 }): Schema<"TrafficReport"> {
  function service(index: number): Schema<"TrafficService"> {
    const [zone, namespace] = [`zone-${index % zones}`, namespaces ? `team-${index % namespaces}` : ""];
    const name = `service-${index}${namespace && `.${namespace}`}`;
    const kri = `kri_msvc_default_${zone}_${namespace}_service-${index}_`;
    return { kri, type: "MeshService", name, displayName: name, zone, namespace };
  }
  function edge(from: number, to: number, requests: number): Schema<"TrafficEdge"> {
    const { name, zone, kri } = service(from);
    const traffic = rates(requests, CHAIN.includes(to) ? 0.5 : 0.01);
    return {
      caller: name,
      zone,
      callerServices: [kri],
      service: service(to),
      port: "http",
      severity: judge(to),
      traffic,
    };
  }
  const callers = CHAIN.map((to, index) => edge(CHAIN[index - 1] ?? 0, to, 4));
  let seed = 1;
  const random = () => (seed = (seed * 48_271) % 2_147_483_647) / 2_147_483_647;
  for (let from = 0; from < SERVICES - 1; from++) {
    const targets = Array.from({ length: 20 }, () => from + Math.ceil(random() * (SERVICES - 1 - from)));
    for (const to of new Set(targets)) callers.push(edge(from, to, 0.5 / (random() + 0.001)));
  }
  const incoming = new Map<string, number>();
  for (const { service, traffic } of callers)
    incoming.set(service.kri, (incoming.get(service.kri) ?? 0) + (traffic.requests ?? 0));
  const services = Array.from({ length: SERVICES }, (_, index) => ({
    service: service(index),
    traffic: rates(incoming.get(service(index).kri) ?? 0, CHAIN.includes(index) ? 0.5 : 0.01),
    severity: judge(index),
    history: [],
  }));
  const problems = CHAIN.toReversed().map((index) => {
    const texts = { code: "CallTimeout", message: "calls fail", remedy: "", since: new Date().toISOString() };
    return { ...texts, severity: "error" as const, service: service(index), details: [] };
  });
  const proxies = { reporting: SERVICES, unsupported: 0, offline: 0 };
  const empty = { notes: [], outgoing: [], instances: [], routes: [], failedCalls: [], changes: [], unknown: [] };
  return { windowSeconds: 30, total: SERVICES, partial: false, proxies, services, callers, problems, ...empty };
}
