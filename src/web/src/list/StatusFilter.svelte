<!-- @component Counts the rows of a list by status, and filters it by one of them. -->
<script lang="ts">
  import type { Status } from "../design/tone";
  import { route } from "../routing/route.svelte";
  import { count } from "../text/format";

  let {
    param,
    statuses,
    counts,
  }: { param: string; statuses: Record<string, Status>; counts: Record<string, number | undefined> } = $props();
  const selected = $derived(route.get(param));
</script>

<div class="row" role="group" aria-label="Filter by status">
  {#each Object.entries(statuses).filter(([id]) => counts[id] || id === selected) as [id, { label }] (id)}
    <button
      aria-pressed={id === selected}
      onclick={() => route.set({ [param]: id === selected ? "" : id, offset: "" })}
    >
      {label} <span class="muted">{count(counts[id] ?? 0)}</span>
    </button>
  {/each}
</div>

<style>
  @media (width >= 860px) {
    div {
      margin-left: auto;
    }
  }
</style>
