<!-- @component Who changed what, in all meshes. -->
<script lang="ts">
  import Card from "../../components/Card.svelte";
  import Choice from "../../list/Choice.svelte";
  import Filter from "../../list/Filter.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import PageHeader from "../../components/PageHeader.svelte";
  import Pager from "../../list/Pager.svelte";
  import Unanswered from "../../components/Unanswered.svelte";
  import { paging } from "../../routing/paging";
  import { route } from "../../routing/route.svelte";
  import { session } from "../../session/session.svelte";
  import { kumactl } from "../../text/kumactl";
  import ChangeTable from "./ChangeTable.svelte";
  import { historyQuery } from "./history";
  import Rollouts from "./Rollouts.svelte";

  const filters = $derived(
    Object.fromEntries(
      ["type", "name", "mesh", "author", "zone"].filter(route.get).map((key) => [key, route.get(key)]),
    ),
  );
  const history = historyQuery(() => ({ ...filters, ...paging() }));
  const command = $derived.by(() => {
    const { type, name, ...flags } = filters;
    const resource = type ? [type.toLowerCase(), ...(name ? [name] : [])] : [];
    return kumactl(["history", ...resource], { mesh: "", ...flags });
  });
</script>

<PageHeader title="Changes" question="Who changed what? Is it everywhere?" {command} />
<Rollouts />
<div class="row">
  <Choice param="mesh" label="Filter by mesh" all="All meshes" values={session.meshes} />
  <Choice
    param="type"
    label="Filter by kind"
    all="All kinds"
    values={session.access.read.filter((kind) => !kind.endsWith("Insight")).sort()}
  />
  <Filter label="Exact name" param="name" />
  <Filter label="Author" param="author" />
  {#if session.mode === "global"}<Filter label="Zone" param="zone" />{/if}
</div>
<Loaded query={history.best}>
  {#snippet children(page)}
    <Unanswered unknown={page.unknown} />
    <Card flush>
      <ChangeTable entries={page.items} filtered={Object.keys(filters).length > 0} />
      <Pager total={page.total} />
    </Card>
    {#each page.notes ?? [] as note}<p class="muted">{note}</p>{/each}
  {/snippet}
</Loaded>
