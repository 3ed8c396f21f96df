<!-- @component The lines in which two texts differ, with `context` lines around them. -->
<script lang="ts">
  import { diffLines } from "./line-diff";

  let { before, after, context = 6 }: { before: string; after: string; context?: number } = $props();
  let expanded = $state(false);
  const lines = $derived(diffLines(before, after));
  const shown = (index: number) =>
    expanded || lines.slice(Math.max(0, index - context), index + context + 1).some((line) => line.change !== "same");
</script>

<div class="mono">
  {#each lines as { change, text }, index}
    {#if change === "added"}
      <ins>+ {text}</ins>
    {:else if change === "removed"}
      <del>- {text}</del>
    {:else if shown(index)}
      <span>{`  ${text}`}</span>
    {:else if index === 0 || shown(index - 1)}
      <button type="button" class="quiet" onclick={() => (expanded = true)}>Show unchanged lines</button>
    {/if}
  {/each}
</div>

<style>
  div {
    display: grid;
    padding-block: 6px;
    border: 1px solid var(--border);
    border-radius: 6px;
    background: var(--surface);
  }
  ins,
  del,
  span {
    padding-inline: 12px;
    text-decoration: none;
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }
  ins {
    background: var(--ok-soft);
    color: var(--ok);
  }
  del {
    background: var(--bad-soft);
    color: var(--bad);
  }
  button {
    font-family: var(--font);
  }
</style>
