<!-- @component The worst that is known about a service, from its instances and its traffic. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import Answer from "../../components/Answer.svelte";
  import type { Tone } from "../../design/tone";
  import { SERVICE_STATUS } from "../../inventory/health";
  import { links } from "../../routing/links";
  import { callOf, edgesOf, neighborOf, rate } from "./calls";
  import { fullName, shortName } from "./names";

  let { service, report }: { service: Schema<"ServiceSummary">; report?: Schema<"TrafficReport"> } = $props();
  const name = $derived(shortName(service));
  const status = $derived(SERVICE_STATUS[service.status]);
  const own = $derived(report?.services.find((it) => it.service.kri === service.kri)?.traffic);
  const worst = $derived(
    [...edgesOf("callers", report), ...edgesOf("callees", report)].find(
      ({ traffic }) => traffic.denied || traffic.errors,
    ),
  );
  const why = $derived(worst && callOf("callers", neighborOf("callers", worst), [worst]).href);

  const [tone, title] = $derived.by((): [Tone, string] => {
    const failing = worst?.traffic ?? own;
    if (status.tone !== "bad" && (failing?.denied || failing?.errors)) {
      const calls = worst
        ? `from ${worst.caller}${worst.zone === service.zone ? "" : ` in ${worst.zone}`} to ${worst.service.displayName}`
        : `to ${name}`;
      return failing.denied ? ["bad", `Calls ${calls} are denied`] : ["warn", `Calls ${calls} fail`];
    }
    if (service.status === "Unknown") return [status.tone, `The state of ${name} is unknown`];
    const state = service.status === "External" ? "outside the mesh" : status.label.toLowerCase();
    // Ready instances do not prove that calls succeed.
    return [
      status.tone === "ok" && (!own || report?.partial || own.clientErrors > (own.requests ?? 0) / 2)
        ? "neutral"
        : status.tone,
      `${name} is ${state}`,
    ];
  });
</script>

<Answer {tone} {title}>
  {#if why}<a href={why}>Explain why</a> ·{/if}
  {#if service.type === "MeshExternalService"}
    {service.message}
  {:else}
    <a href={links.proxies({ service: fullName(service.kri) })}>Proxies</a>: {service.message}
  {/if}
  {#if own}
    · {rate(own.requests ?? own.connections)}
    {typeof own.requests === "number" ? "requests" : "connections"} a second
    {#if own.latency}· p95 {own.latency.p95Ms < 1 ? "under 1" : rate(own.latency.p95Ms)} ms{/if}
  {/if}
</Answer>
