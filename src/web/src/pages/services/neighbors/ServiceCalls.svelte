<!-- @component The graph and the tables of the neighbors of a service. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { api, data, type Schema } from "../../../api/client";
  import { query } from "../../../api/query.svelte";
  import Filter from "../../../list/Filter.svelte";
  import Loaded from "../../../components/Loaded.svelte";
  import Tabs from "../../../components/Tabs.svelte";
  import Unanswered from "../../../components/Unanswered.svelte";
  import { PAGE_SIZE, paging } from "../../../routing/paging";
  import { route } from "../../../routing/route.svelte";
  import { session } from "../../../session/session.svelte";
  import { severity } from "../../../traffic/rates";
  import { edgeKey, edgesOf, type Side } from "./calls";
  import Neighborhood from "./Neighborhood.svelte";
  import NeighborTable from "./NeighborTable.svelte";

  let { service, report }: { service: Schema<"ServiceSummary">; report?: Schema<"TrafficReport"> } = $props();

  /** With both sides, the graph has about 60 nodes. The tables have the others. */
  const ACTIVE_MAX = 30;

  // A neighbor keeps its place when its traffic changes or pauses. It gives way only to calls that fail.
  const active = $state<Record<Side, string[]>>({ callers: [], callees: [] });
  $effect(() => {
    for (const side of ["callers", "callees"] as const) {
      const [edges, former] = [edgesOf(side, report), untrack(() => [...active[side]])];
      const keys = (some: typeof edges) => some.map((edge) => edgeKey(side, edge));
      const failing = keys(edges.filter(severity));
      const kept = [...new Set([...failing, ...former, ...keys(edges)])].slice(0, ACTIVE_MAX);
      const added = failing.filter((key) => !former.includes(key));
      const next = [...new Set([...added, ...former, ...kept])].filter((key) => kept.includes(key));
      if (next.join() !== former.join()) active[side] = next;
    }
  });

  const kri = $derived(service.kri);
  function load(signal: AbortSignal, filters: { offset?: number; neighbor?: string } = {}) {
    const first = [...active.callers, ...active.callees];
    const params = { path: { mesh: session.mesh, name: kri }, query: { first, size: PAGE_SIZE, ...filters } };
    return data(api.GET("/meshes/{mesh}/_services/{name}/_neighbors", { params, signal }));
  }
  const filters = $derived({ offset: paging().offset, neighbor: route.get("neighbor") });
  const all = query(load, { proxies: true, everyMs: 30_000 });
  const filtered = query(async (signal) => (filters.offset || filters.neighbor ? load(signal, filters) : null), {
    proxies: true,
  });
</script>

<Loaded query={all}>
  {#snippet children(neighbors)}
    <Unanswered unknown={neighbors.unknown} />
    <Neighborhood {service} {neighbors} {report} {active} />
    <div class="row spread">
      <Tabs
        tabs={[
          { id: "callers", label: "Possible callers", count: neighbors.callers.total },
          { id: "callees", label: "Services in scope", count: neighbors.callees.total },
        ]}
      />
      <Filter label="Filter by name" param="neighbor" />
    </div>
    <Loaded query={filtered}>
      {#snippet children(page)}<NeighborTable neighbors={page ?? neighbors} {report} />{/snippet}
    </Loaded>
  {/snippet}
</Loaded>
