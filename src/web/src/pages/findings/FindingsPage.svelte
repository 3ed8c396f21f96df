<!-- @component The problems that have lasted, open and ended. Notifications link here. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Card from "../../components/Card.svelte";
  import Empty from "../../components/Empty.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import PageHeader from "../../components/PageHeader.svelte";
  import Unanswered from "../../components/Unanswered.svelte";
  import Pager from "../../list/Pager.svelte";
  import { links } from "../../routing/links";
  import { pageOf } from "../../routing/paging";
  import Incident from "./Incident.svelte";
  import { groupIncidents } from "./incidents";

  const ROWS = 20;

  const findings = query((signal) => data(api.GET("/findings", { signal })), { everyMs: 10_000 });
</script>

<PageHeader
  title="Findings"
  question="What has been wrong, from when to when, and why?"
  command="kumactl get findings"
/>
<Loaded query={findings}>
  {#snippet children({ items, unknown })}
    {const incidents = $derived(groupIncidents(items))}
    <Unanswered {unknown} />
    {#each [["Open", "open", true], ["Ended", "ended", false]] as const as [title, param, isOpen]}
      {const shown = $derived(incidents.filter((it) => it.isOpen === isOpen))}
      <Card {title} flush>
        {#if shown.length}
          <ul class="items">
            {#each pageOf(shown, param, ROWS) as incident}<li class="stack tight"><Incident {incident} /></li>{/each}
          </ul>
          <Pager total={shown.length} {param} size={ROWS} />
        {:else if isOpen}
          <Empty title="No finding is open">
            A problem is recorded when it has lasted for about half a minute. <a href={links.now()}>Now</a> shows it at once.
          </Empty>
        {:else}
          <Empty title="No finding has ended" />
        {/if}
      </Card>
    {/each}
  {/snippet}
</Loaded>
