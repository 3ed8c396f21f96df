<!-- @component A status in words and color. The words are `label` or the children. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import type { Tone } from "../design/tone";

  let { tone = "neutral", label, children }: { tone?: Tone; label?: string; children?: Snippet } = $props();
</script>

<span data-tone={tone}>{label}{@render children?.()}</span>

<style>
  span {
    display: inline-block;
    padding: 1px 8px;
    border-radius: 10px;
    background: var(--tone-soft);
    color: var(--tone);
    font-size: 0.75rem;
    font-weight: 500;
    white-space: nowrap;
  }
  span:not([data-tone="neutral"], [data-tone="info"])::before {
    content: "";
    display: inline-block;
    width: 6px;
    height: 6px;
    margin: 0 6px 1px 0;
    border-radius: 50%;
    background: currentColor;
  }
</style>
