<!-- @component Something that the reader must know, such as that an answer is partial. Children say what to do. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import type { Tone } from "../design/tone";
  import Icon from "./Icon.svelte";

  let { tone = "warn", title, children }: { tone?: Tone; title?: string; children?: Snippet } = $props();
</script>

<div class="notice" data-tone={tone} role={tone === "bad" ? "alert" : "status"}>
  <span><Icon name={tone} /></span>
  <div>
    {#if title}<strong>{title}</strong>{/if}
    <div>{@render children?.()}</div>
  </div>
</div>

<style>
  .notice {
    display: grid;
    grid-template-columns: auto minmax(0, 1fr);
    gap: 10px;
    padding: 10px 16px;
    border-radius: var(--radius);
    background: var(--tone-soft);
    font-size: 0.8125rem;
  }
  span,
  strong {
    color: var(--tone);
  }
  span {
    margin-top: -1px;
  }
</style>
