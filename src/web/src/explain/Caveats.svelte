<!-- @component Why proxies may behave differently from an explanation. -->
<script lang="ts">
  import type { Schema } from "../api/client";
  import Notice from "../components/Notice.svelte";

  let { caveats, partial }: { caveats: Schema<"Caveat">[]; partial: boolean } = $props();
</script>

{#if caveats.length}
  <Notice title={partial ? "This answer is partial" : "The running configuration may differ"}>
    {#each caveats as { message }}<p>{message}</p>{/each}
  </Notice>
{/if}
