<!-- @component The calls of a whole mesh: a graph of what matters most, and a table of all. -->
<script lang="ts">
  import Card from "../../../components/Card.svelte";
  import Empty from "../../../components/Empty.svelte";
  import Failure from "../../../components/Failure.svelte";
  import Table from "../../../components/Table.svelte";
  import Choice from "../../../list/Choice.svelte";
  import Filter from "../../../list/Filter.svelte";
  import Pager from "../../../list/Pager.svelte";
  import { pageOf } from "../../../routing/paging";
  import { route } from "../../../routing/route.svelte";
  import { capitalize, count } from "../../../text/format";
  import Coverage from "../../../traffic/Coverage.svelte";
  import RateCells, { RATE_COLUMNS } from "../../../traffic/RateCells.svelte";
  import { isInUse, symptoms } from "../../../traffic/rates";
  import { current, MAX_SERVICES, serviceLink, trafficQuery } from "../../../traffic/report";
  import MeshAnswer from "../MeshAnswer.svelte";
  import { explainEdge } from "../neighbors/calls";
  import { condense } from "./condense";
  import { readTopology, select, type Grouping } from "./topology";

  const ROWS = 20;
  const GROUPINGS: Grouping[] = ["zone", "namespace"];

  // The answer for a large mesh has several megabytes.
  const traffic = trafficQuery(() => ({ edges: true, size: MAX_SERVICES }), 30_000);
  const report = $derived(current(traffic));
  const distinct = (field: Grouping) => new Set(report?.services.map((it) => it.service[field]).filter(Boolean)).size;
  const by = $derived(
    GROUPINGS.find((it) => it === route.get("by")) ??
      (distinct("zone") < 2 && distinct("namespace") ? "namespace" : "zone"),
  );
  const topology = $derived(readTopology(report ?? { services: [], callers: [] }, by));
  const groups = $derived([...new Set(topology.members.map((it) => it.group))].sort());
  const called = $derived(topology.members.filter((it) => isInUse(it.traffic)).length);
  const selected = $derived(select(topology, route.get("group"), route.get("name")));
  const condensed = $derived(condense(selected));
</script>

{#if report}
  <MeshAnswer
    {report}
    otherwise={{ tone: "neutral", title: `${count(called, "service gets", "services get")} calls` }}
  />
{/if}
<Coverage {traffic} />
{#if report}
  <div class="row spread">
    <div class="row">
      <Filter label="Filter by name" param="name" />
      <Choice label={capitalize(by)} param="group" all="All {by}s" values={groups} />
    </div>
    {#if distinct("namespace")}
      <div class="row">
        {#each GROUPINGS as it}
          <button aria-pressed={it === by} onclick={() => route.set({ by: it, group: "", offset: "" })}>By {it}</button>
        {/each}
      </div>
    {/if}
  </div>
  {#if condensed.boxes.length}
    <Card>
      <div class="stack tight">
        {#await import("./OverviewGraph.svelte")}
          <p class="muted" aria-busy="true">Loading…</p>
        {:then { default: OverviewGraph }}
          <OverviewGraph {condensed} {by} />
        {:catch error}
          <Failure {error} />
        {/await}
        <small class="muted">
          Arrows point from the caller to the service. Red calls have an error, and amber calls a warning.
          {#if condensed.boxes.some((it) => it.members.length > 1)}To see other services, select a group or filter by
            name.{/if}
          {#if condensed.omittedArrows}{count(condensed.omittedArrows, "arrow is", "arrows are")} not drawn; the table has
            all calls.{/if}
        </small>
      </div>
    </Card>
  {/if}
  <Card title="Calls in the last {report.windowSeconds} seconds" flush>
    <Table
      label="Calls"
      columns={["Caller", "Service", ...RATE_COLUMNS, "Failures", { label: "Explanation", hidden: true }]}
      rows={pageOf(selected.flows, "offset", ROWS)}
    >
      {#snippet row({ edge })}
        {const { caller, zone, service, port, traffic } = $derived(edge)}
        {const why = $derived(explainEdge(edge))}
        <td>
          {caller}
          {#if zone !== service.zone}<span class="muted">in {zone}</span>{/if}
        </td>
        <td><a href={serviceLink(service)}>{service.displayName}{port && `:${port}`}</a></td>
        <RateCells row={edge} />
        <td>{symptoms(traffic) || "–"}</td>
        <td>
          {#if why}<a href={why}>Why<span class="sr-only">: {caller} to {service.displayName}</span>?</a>{/if}
        </td>
      {/snippet}
      {#snippet empty()}<Empty title="No calls to show" />{/snippet}
    </Table>
    <Pager total={selected.flows.length} size={ROWS} />
  </Card>
{:else if traffic.loading}
  <p class="muted" aria-busy="true">Loading…</p>
{/if}
