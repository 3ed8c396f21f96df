<!-- @component The lines of a traffic problem, which have the form `Label: text`. -->
<script lang="ts">
  import Prose from "../text/Prose.svelte";

  let { lines }: { lines: string[] } = $props();
</script>

<dl class="facts">
  {#each lines as line}
    {const [, label = "Note", text] = $derived(/^(.+?): (.*)$/s.exec(line) ?? [])}
    <dt>{label}</dt>
    <dd><Prose text={text ?? line} /></dd>
  {/each}
</dl>

<style>
  dl {
    row-gap: 2px;
    overflow-wrap: anywhere;
  }
</style>
