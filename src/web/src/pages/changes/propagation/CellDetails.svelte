<!-- @component Why a proxy has its state: Envoy's message and the responsible resources. -->
<script lang="ts">
  import { links } from "../../../routing/links";
  import { duration } from "../../../text/format";
  import type { Cell } from "./cells";

  let { cell }: { cell: Cell } = $props();
</script>

{#if cell.message !== undefined}
  <p class="mono">{cell.message}</p>
  {#each cell.origins ?? [] as origin}
    <p>Caused by <a href={links.resource(origin)}>{origin.type} {origin.name}</a></p>
  {:else}
    <p class="muted">No policy is known to cause it.</p>
  {/each}
{:else if cell.state === "pending"}
  <p class="muted">No answer for {duration(cell.forMs ?? 0)}.</p>
{:else if cell.state === "offline"}
  <p class="muted">It is not connected. The change may alter its configuration.</p>
{:else if cell.state === "undetermined"}
  <p class="muted">It has the change. Whether that altered it is unknown: it connected later, or the change is old.</p>
{:else}
  <p class="muted">Envoy acknowledged its new configuration.</p>
{/if}

<style>
  p {
    overflow-wrap: anywhere;
  }
</style>
