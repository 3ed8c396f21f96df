<!-- @component Names the services whose calls have a problem, root causes first, on whichever page of the list they are. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import Answer from "../../components/Answer.svelte";
  import type { Verdict } from "../../design/tone";
  import { count } from "../../text/format";
  import { describeTrouble, severity, severityTone, sum, trafficTone, worstSeverity } from "../../traffic/rates";
  import { serviceLink } from "../../traffic/report";

  /** `otherwise` is the answer if no calls fail. */
  let { report, otherwise }: { report?: Schema<"TrafficReport">; otherwise: Omit<Verdict, "detail"> } = $props();

  const NAMED = 5;

  const services = $derived(report?.services ?? []);
  // Problems come with errors first, and of those the root causes.
  const level = $derived(worstSeverity(report?.problems ?? []));
  const worst = $derived((report?.problems ?? []).filter((it) => severity(it) === level));
  const failing = $derived([...new Map(worst.map(({ service }) => [service.kri, service])).values()]);
  const affected = $derived(sum(services.filter((it) => severity(it) === level).map((it) => it.traffic)));
  const works = $derived(!report?.partial && trafficTone(level, sum(services.map((it) => it.traffic))) === "ok");
</script>

{#if level}
  <Answer
    tone={otherwise.tone === "bad" ? "bad" : severityTone(level)}
    title="Calls to {count(failing.length, 'service')} {describeTrouble(level, affected.denied > affected.errors)}"
  >
    {#each failing.slice(0, NAMED) as service, index}{index ? ", " : ""}<a href={serviceLink(service)}>
        {service.displayName}
      </a>{/each}
    {#if failing.length > NAMED}and {count(failing.length - NAMED)} more{/if}
    {#if otherwise.tone !== "ok"}· {otherwise.title}{/if}
  </Answer>
{:else}
  <Answer tone={otherwise.tone === "ok" && !works ? "neutral" : otherwise.tone} title={otherwise.title} />
{/if}
