<!-- @component Renders the data of a query, or says why there is none or why it is out of date. -->
<script lang="ts" generics="Data">
  import type { Snippet } from "svelte";
  import { live } from "../api/live.svelte";
  import type { Query } from "../api/query.svelte";
  import Time from "../text/Time.svelte";
  import Failure from "./Failure.svelte";
  import Notice from "./Notice.svelte";

  let { query, children }: { query: Query<Data>; children: Snippet<[Data]> } = $props();
</script>

{#if query.data !== undefined}
  {#if query.error && !live.lost}
    <Notice title="This may be out of date">
      It was loaded <Time at={query.loadedAt} />, and the last update failed: {query.error.message}
    </Notice>
  {/if}
  <div class={["data", { stale: query.stale }]} aria-busy={query.loading}>{@render children(query.data)}</div>
{:else if query.error}
  <Failure error={query.error} retry={query.refresh} />
{:else if query.loading}
  <p class="muted" aria-busy="true">Loading…</p>
{/if}

<style>
  .data {
    display: contents;
  }
  /* The delays keep fast answers from flickering. */
  .data[aria-busy="true"] > :global(*) {
    opacity: 0.5;
    transition: opacity 0.1s 0.3s;
  }
  p {
    padding: 32px;
    text-align: center;
    animation: appear 0.3s step-end;
  }
  @keyframes appear {
    from {
      opacity: 0;
    }
  }
</style>
