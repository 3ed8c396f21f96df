<!-- @component A section of a page. `flush` removes the padding, for a table or a list. -->
<script lang="ts">
  import type { Snippet } from "svelte";

  let {
    title,
    flush = false,
    actions,
    children,
  }: { title?: string; flush?: boolean; actions?: Snippet; children: Snippet } = $props();
</script>

<section aria-label={title}>
  {#if title || actions}
    <header class="row spread">
      {#if title}<h2>{title}</h2>{/if}
      {#if actions}<div class="row">{@render actions()}</div>{/if}
    </header>
  {/if}
  <div class={{ padded: !flush }}>{@render children()}</div>
</section>

<style>
  section {
    min-width: 0;
    border: 1px solid var(--border);
    border-radius: var(--radius);
    background: var(--surface);
  }
  header {
    min-height: 49px;
    padding: 8px 16px;
    border-bottom: 1px solid var(--border);
    overflow-wrap: anywhere;
  }
  .padded {
    padding: 16px;
  }
</style>
