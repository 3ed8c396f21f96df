<!-- @component The answer to the question of a page, in one sentence. Children explain it. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import type { Tone } from "../design/tone";
  import Icon from "./Icon.svelte";

  let { tone, title, children }: { tone: Tone; title: string; children?: Snippet } = $props();
</script>

<div class="answer" data-tone={tone}>
  <span class="icon"><Icon name={tone} size={22} /></span>
  <div>
    <h2 aria-live="polite"><span class="last-known">{"Last known: "}</span>{title.replace(/\.$/, "")}</h2>
    <div class="muted">{@render children?.()}</div>
  </div>
</div>

<style>
  .answer {
    display: grid;
    grid-template-columns: auto minmax(0, 1fr);
    align-items: center;
    gap: 14px;
    padding: 16px;
    border: 1px solid color-mix(in srgb, var(--tone) 30%, var(--border));
    border-radius: var(--radius);
    background: color-mix(in srgb, var(--tone-soft) 40%, var(--surface));
  }
  .icon {
    display: grid;
    align-self: start;
    padding: 10px;
    border-radius: 50%;
    background: var(--tone-soft);
    color: var(--tone);
  }
  h2 {
    font-size: 1rem;
    letter-spacing: -0.01em;
  }
  .last-known {
    display: none;
  }
  :global(.stale) .last-known {
    display: inline;
  }
</style>
