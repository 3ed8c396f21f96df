<!-- @component Names the services whose calls fail, on whichever page of the list they are. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import Answer from "../../components/Answer.svelte";
  import type { Verdict } from "../../design/tone";
  import { links } from "../../routing/links";
  import { count } from "../../text/format";
  import { SEVERITY, severity, severityTone, sum, trafficTone } from "../../traffic/rates";
  import { serviceLink } from "../../traffic/report";

  /** `otherwise` is the answer if no calls fail. */
  let { report, otherwise }: { report?: Schema<"TrafficReport">; otherwise: Omit<Verdict, "detail"> } = $props();

  const NAMED = 5;

  const services = $derived(report?.services ?? []);
  const all = $derived([...services, ...(report?.callers ?? [])]);
  const level = $derived(all.reduce((worst, it) => Math.max(worst, severity(it.traffic)), 0));
  const failing = $derived([
    ...new Map(
      all.filter((it) => level && severity(it.traffic) === level).map(({ service }) => [service.kri, service]),
    ).values(),
  ]);
  const works = $derived(!report?.partial && trafficTone(sum(services.map((it) => it.traffic))) === "ok");
</script>

{#if level}
  <Answer
    tone={otherwise.tone === "bad" ? "bad" : severityTone(level)}
    title="Calls to {count(failing.length, 'service')} {level === SEVERITY.failing ? 'fail' : 'are denied'}"
  >
    {#each failing.slice(0, NAMED) as service, index}{index ? ", " : ""}<a href={serviceLink(service)}>
        {service.displayName}
      </a>{/each}
    {#if failing.length > NAMED}and {count(failing.length - NAMED)} more{/if}
    {#if otherwise.tone !== "ok"}· {otherwise.title}{/if}
  </Answer>
{:else}
  <Answer tone={otherwise.tone === "ok" && !works ? "neutral" : otherwise.tone} title={otherwise.title}>
    <a href={links.now()}>Now</a> also checks for slow calls, and for single instances that fail.
  </Answer>
{/if}
