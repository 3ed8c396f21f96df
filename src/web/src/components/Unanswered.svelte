<!-- @component Says that an answer is partial, and names the replicas and zones that are missing from it. -->
<script lang="ts">
  import type { Schema } from "../api/client";
  import { links } from "../routing/links";
  import Notice from "./Notice.svelte";

  let {
    unknown,
    title = "This answer is incomplete",
  }: { unknown: Schema<"UnreachablePeer">[] | undefined; title?: string } = $props();
</script>

{#if unknown?.length}
  <Notice {title}>
    {#each unknown as silent}
      {const who = $derived(
        "id" in silent
          ? `Replica ${silent.address}${silent.zone ? ` of zone ${silent.zone}` : ""}`
          : `Zone ${silent.zone}`,
      )}
      <p>
        <a href={silent.zone ? links.zone(silent.zone) : links.controlPlane()}>{who}</a> did not answer: {silent.why}
      </p>
    {/each}
  </Notice>
{/if}
