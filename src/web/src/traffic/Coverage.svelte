<!-- @component Says why the traffic is unknown or partial, if it is, and who would be denied without audit mode. -->
<script lang="ts">
  import Notice from "../components/Notice.svelte";
  import Unanswered from "../components/Unanswered.svelte";
  import { session } from "../session/session.svelte";
  import Prose from "../text/Prose.svelte";
  import type { TrafficQuery } from "./report";
  import SeenCalls from "./SeenCalls.svelte";

  let { traffic }: { traffic: TrafficQuery } = $props();
</script>

{#if !session.access.viewStats || traffic.error?.denied}
  <Notice tone="info" title="Traffic is not shown">You do not have permission to view statistics.</Notice>
{:else if traffic.stale}
  <Notice title="Traffic is unknown">{traffic.error?.message ?? "The control plane has no current data."}</Notice>
{:else if traffic.data}
  {const { partial, notes, unknown, wouldBeDenied } = $derived(traffic.data)}
  {#if notes.length}
    <Notice tone={partial ? "warn" : "info"} title={partial ? "The traffic data is partial" : undefined}>
      <Prose text={notes.join(" ")} />
    </Notice>
  {:else}
    <Unanswered {unknown} title="The traffic data is partial" />
  {/if}
  {#if wouldBeDenied?.total}
    <Notice title="Audit mode: these callers would be denied"><SeenCalls calls={wouldBeDenied} /></Notice>
  {:else if wouldBeDenied}
    <Notice tone="info" title="Audit mode">No caller that was seen would be denied.</Notice>
  {/if}
{/if}
