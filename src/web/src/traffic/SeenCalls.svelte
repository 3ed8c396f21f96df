<!-- @component The most recent of some callers, each with the port that it called. -->
<script lang="ts">
  import type { Schema } from "../api/client";
  import { count } from "../text/format";
  import Time from "../text/Time.svelte";

  let { calls }: { calls: Schema<"ExcerptOfSeenCall"> } = $props();

  const SHOWN = 10;
</script>

{#each calls.items.slice(0, SHOWN) as { caller, server, lastCall }}
  <p><code>{caller}</code> last called <strong>{server}</strong> <Time at={lastCall} /></p>
{/each}
{#if calls.total > SHOWN}<p class="muted">{count(calls.total - SHOWN)} more are not listed.</p>{/if}
