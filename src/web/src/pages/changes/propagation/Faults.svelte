<!-- @component The errors or warnings of a change, with one notice for each message. -->
<script lang="ts">
  import type { Schema } from "../../../api/client";
  import Notice from "../../../components/Notice.svelte";
  import type { Tone } from "../../../design/tone";
  import { links } from "../../../routing/links";
  import { count } from "../../../text/format";

  /** More notices would push the cells off the screen. A link leads to the others. */
  const MAX_NOTICES = 3;

  let { tone, items = [] }: { tone: Tone; items?: Schema<"UnappliedStatus">[] } = $props();
  const groups = $derived([...Map.groupBy(items, (item) => `${item.origins?.[0]?.name} ${item.message}`).values()]);
</script>

{#each groups.slice(0, MAX_NOTICES) as [first, ...others]}
  <Notice {tone}>
    {#each first?.origins ?? [] as origin}<a href={links.resource(origin)}>{origin.type} {origin.name}</a>{": "}{/each}
    {first?.message}
    {#if first?.dataplane}
      (on {others.length ? count(others.length + 1, "proxy") : first.dataplane})
    {:else if first?.zone}
      (in {others.length ? count(others.length + 1, "zone") : `zone ${first.zone}`})
    {/if}
  </Notice>
{/each}
{#if groups.length > MAX_NOTICES}<a href={links.now()}>{count(groups.length - MAX_NOTICES, "more problem")}</a>{/if}
