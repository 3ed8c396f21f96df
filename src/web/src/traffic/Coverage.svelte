<!-- @component Says why the traffic is unknown or partial, if it is. -->
<script lang="ts">
  import Notice from "../components/Notice.svelte";
  import Unanswered from "../components/Unanswered.svelte";
  import { session } from "../session/session.svelte";
  import Prose from "../text/Prose.svelte";
  import type { TrafficQuery } from "./report";

  let { traffic }: { traffic: TrafficQuery } = $props();
</script>

{#if !session.access.viewStats || traffic.error?.denied}
  <Notice tone="info" title="Traffic is not shown">You do not have permission to view statistics.</Notice>
{:else if traffic.stale}
  <Notice title="Traffic is unknown">{traffic.error?.message ?? "The control plane has no current data."}</Notice>
{:else if traffic.data}
  {const { partial, notes, unknown } = $derived(traffic.data)}
  {#if notes.length}
    <Notice tone={partial ? "warn" : "info"} title={partial ? "The traffic data is partial" : undefined}>
      <Prose text={notes.join(" ")} />
    </Notice>
  {:else}
    <Unanswered {unknown} title="The traffic data is partial" />
  {/if}
{/if}
