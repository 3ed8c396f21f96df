<!-- @component The worst that is known about a service, from its instances and its traffic. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import Answer from "../../components/Answer.svelte";
  import type { Tone } from "../../design/tone";
  import { SERVICE_STATUS } from "../../inventory/health";
  import { links } from "../../routing/links";
  import { count } from "../../text/format";
  import { SEVERITY, calls, latency, percent, severity, severityTone, trafficTone, volume } from "../../traffic/rates";
  import { fullName, shortName } from "./names";
  import { explainEdge } from "./neighbors/calls";

  let { service, report }: { service: Schema<"ServiceSummary">; report?: Schema<"TrafficReport"> } = $props();
  const name = $derived(shortName(service));
  const status = $derived(SERVICE_STATUS[service.status]);
  const own = $derived(report?.services.find((it) => it.service.kri === service.kri)?.traffic);
  const problems = $derived(report?.problems ?? []);
  const [worst, ...others] = $derived(
    [...(report?.callers ?? []), ...(report?.outgoing ?? [])]
      .filter((edge) => severity(edge.traffic))
      .sort((a, b) => severity(b.traffic) - severity(a.traffic)),
  );
  const why = $derived(worst && explainEdge(worst));

  const [tone, title] = $derived.by((): [Tone, string] => {
    const failing = worst?.traffic ?? own;
    const level = failing ? severity(failing) : 0;
    const isError = problems.some((it) => it.severity === "error");
    if (status.tone !== "bad" && level) {
      const shared = others.some((it) => it.service.kri === worst?.service.kri && severity(it.traffic) === level);
      const which =
        worst && !shared
          ? `from ${worst.caller}${worst.zone === service.zone ? "" : ` in ${worst.zone}`} to ${worst.service.displayName}`
          : `to ${worst?.service.displayName ?? name}`;
      return [
        isError ? "bad" : severityTone(level),
        `Calls ${which} ${level === SEVERITY.failing ? "fail" : "are denied"}`,
      ];
    }
    if (status.tone !== "bad" && problems.length)
      return [isError ? "bad" : "warn", `The calls of ${name} have ${count(problems.length, "problem")}`];
    if (service.status === "Unknown") return [status.tone, `The state of ${name} is unknown`];
    const state = service.status === "External" ? "outside the mesh" : status.label.toLowerCase();
    // Ready instances do not prove that calls succeed.
    const works = own && !report?.partial && trafficTone(own) === "ok";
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
  {#if own && calls(own)}
    · {volume(own)} · {percent(own.successPercent)} succeed
    {#if own.latency}· p95 {latency(own.latency.p95Ms)}{/if}
  {/if}
</Answer>
