<!-- @component A search field whose text is a query parameter. Typing returns to the first page of the list. -->
<script lang="ts">
  import { onDestroy } from "svelte";
  import { route } from "../routing/route.svelte";

  let {
    label,
    param = "q",
    offsetParam = "offset",
  }: { label: string; param?: string; offsetParam?: string } = $props();
  let text = $derived(route.get(param));
  let timer: number | undefined;

  function oninput() {
    clearTimeout(timer);
    timer = window.setTimeout(() => route.set({ [param]: text, [offsetParam]: "" }), 150);
  }
  onDestroy(() => clearTimeout(timer));
</script>

<input type="search" aria-label={label} placeholder={label} spellcheck="false" bind:value={text} {oninput} />

<style>
  input {
    width: 280px;
  }
</style>
