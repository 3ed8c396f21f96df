<!-- @component The last change of a resource. Children are shown if none is recorded. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import type { Schema } from "../../api/client";
  import ChangeLine from "./ChangeLine.svelte";
  import { historyQuery } from "./history";

  let { resource, children }: { resource: Schema<"NamedResource"> & { zone?: string | null }; children?: Snippet } =
    $props();
  // A new object with the same names must not restart the query.
  const { type, mesh, name, zone } = $derived(resource);
  const history = historyQuery(() => ({ type, mesh, name, zone: zone ?? undefined, size: 1 }));
  const entry = $derived(history.best.data?.items[0]);
</script>

{#if entry}
  <p><span class="muted">Last change:</span> <ChangeLine {entry} /></p>
{:else if !history.best.loading}
  {@render children?.()}
{/if}
