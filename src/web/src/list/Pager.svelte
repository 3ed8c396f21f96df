<!-- @component Moves through the pages of a list; see `paging`. It is hidden if there is only one. -->
<script lang="ts">
  import { PAGE_SIZE, paging } from "../routing/paging";
  import { route } from "../routing/route.svelte";
  import { count } from "../text/format";

  let { total, param = "offset", size = PAGE_SIZE }: { total: number; param?: string; size?: number } = $props();
  const { offset } = $derived(paging(param));
  const go = (to: number) => route.set({ [param]: to > 0 ? to : "" }, { push: true });
</script>

{#if total > size || offset > 0}
  <div class="row">
    <span class="muted">
      {offset < total ? `${count(offset + 1)}–${count(Math.min(offset + size, total))}` : "None"} of {count(total)}
    </span>
    <button disabled={offset === 0} onclick={() => go(Math.min(offset, total) - size)}>Previous</button>
    <button disabled={offset + size >= total} onclick={() => go(offset + size)}>Next</button>
  </div>
{/if}

<style>
  div {
    padding: 8px 16px;
    border-top: 1px solid var(--border);
    font-size: 0.8125rem;
  }
  span {
    flex: 1;
  }
</style>
