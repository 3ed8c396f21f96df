<!-- @component The details of a traffic problem. -->
<script lang="ts">
  import type { Schema } from "../api/client";
  import Prose from "../text/Prose.svelte";

  let { lines }: { lines: Schema<"ProblemDetail">[] } = $props();
</script>

<dl class="facts">
  {#each lines as { label, text }}
    <dt>{label}</dt>
    <dd>
      {#if label === "Command"}<code>{text}</code>{:else}<Prose {text} />{/if}
    </dd>
  {/each}
</dl>

<style>
  dl {
    row-gap: 2px;
    overflow-wrap: anywhere;
  }
</style>
