<!-- @component A root cause as it was at its start, and its effects. -->
<script lang="ts">
  import { links } from "../../routing/links";
  import { count, duration } from "../../text/format";
  import Prose from "../../text/Prose.svelte";
  import Time from "../../text/Time.svelte";
  import Details from "../../traffic/Details.svelte";
  import SeverityBadge from "../../traffic/SeverityBadge.svelte";
  import type { Incident } from "./incidents";

  let { incident }: { incident: Incident } = $props();
  const { code, severity, resource, service, mesh, zone, message, details, remedy, start, end } = $derived(
    incident.root,
  );
  const lines = $derived([
    ...details,
    ...incident.effects.map((effect) => ({ label: "Effect", text: effect.message })),
    { label: "What to do", text: remedy },
  ]);
</script>

<div class="row spread">
  <p class="row">
    <SeverityBadge {severity} />
    <!-- Only the identifier of a service is the same in its zone and on the global control plane. -->
    {#if resource}
      <a href={service ? links.kri(service) : links.resource(resource)}><strong>{resource.name}</strong></a>
    {/if}
    {#if incident.root.count > 1}<span>and {count(incident.root.count - 1)} more</span>{/if}
    <code class="muted">{code}</code>
    <span class="muted">{[mesh && `mesh ${mesh}`, zone && `zone ${zone}`].filter(Boolean).join(", ")}</span>
  </p>
  <span class="muted">
    Began <Time at={start} />{#if end}, lasted {duration(Date.parse(end) - Date.parse(start))}, ended <Time
        at={end}
      />{/if}
  </span>
</div>
<p><Prose text={message} /></p>
<Details {lines} />
