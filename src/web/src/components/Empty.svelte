<!-- @component Says that there is nothing to show. Children say what to do next. -->
<script lang="ts">
  import type { Snippet } from "svelte";

  let { title, children }: { title: string; children?: Snippet } = $props();
</script>

<div class="empty">
  <strong>{title}</strong>
  <div class="muted">{@render children?.()}</div>
</div>

<style>
  .empty {
    max-width: 640px;
    margin-inline: auto;
    padding: 32px 16px;
    text-align: center;
  }
  .muted > :global(:not(a, code)) {
    margin-top: 8px;
  }
</style>
