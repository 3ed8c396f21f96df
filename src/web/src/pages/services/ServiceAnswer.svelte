<!-- @component The worst that is known about a service, from its instances and its traffic. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import Answer from "../../components/Answer.svelte";
  import type { Tone } from "../../design/tone";
  import { SERVICE_STATUS } from "../../inventory/health";
  import { links } from "../../routing/links";
  import {
    describeTrouble,
    isInUse,
    latency,
    percent,
    severity,
    severityTone,
    trafficTone,
    volume,
    worstSeverity,
  } from "../../traffic/rates";
  import { fullName, shortName } from "./names";
  import { explainEdge } from "./neighbors/calls";

  let { service, report }: { service: Schema<"ServiceSummary">; report?: Schema<"TrafficReport"> } = $props();
  const name = $derived(shortName(service));
  const status = $derived(SERVICE_STATUS[service.status]);
  const own = $derived(report?.services.find((it) => it.service.kri === service.kri)?.traffic);
  const problems = $derived(report?.problems ?? []);
  const edges = $derived([...(report?.callers ?? []), ...(report?.outgoing ?? [])].filter(severity));
  const worst = $derived(edges.toSorted((a, b) => severity(b) - severity(a))[0]);
  const why = $derived(worst && explainEdge(worst, report?.failedCalls));

  const [tone, title] = $derived.by((): [Tone, string] => {
    const level = worstSeverity(problems);
    if (service.status !== "Unavailable" && level) {
      const [first] = problems;
      const isCalled = (it: { service: { kri: string } }) => it.service.kri === first?.service.kri;
      const [edge, ...others] = edges.filter((it) => isCalled(it) && severity(it) === level);
      const from =
        edge && !others.length ? `from ${edge.caller}${edge.zone === service.zone ? "" : ` in ${edge.zone}`} ` : "";
      const trouble = describeTrouble(level, Boolean(first?.code.endsWith("Denied")));
      return [severityTone(level), `Calls ${from}to ${first?.service.displayName} ${trouble}`];
    }
    if (service.status === "Unknown") return [status.tone, `The state of ${name} is unknown`];
    const state = service.status === "External" ? "outside the mesh" : status.label.toLowerCase();
    // Ready instances do not prove that calls succeed.
    const works = own && !report?.partial && trafficTone(level, own) === "ok";
    return [status.tone === "ok" && !works ? "neutral" : status.tone, `${name} is ${state}`];
  });
</script>

<Answer {tone} {title}>
  {#if why}<a href={why}>Explain why</a> ·{/if}
  {#if service.type === "MeshExternalService"}
    {service.message}
  {:else}
    <a href={links.proxies({ service: fullName(service.kri) })}>Proxies</a>: {service.message}
  {/if}
  {#if own && isInUse(own)}
    · {volume(own)}
    {#if typeof own.successPercent === "number"}· {percent(own.successPercent)} succeed{/if}
    {#if own.latency}· p95 {latency(own.latency.p95Ms)}{/if}
  {/if}
</Answer>
