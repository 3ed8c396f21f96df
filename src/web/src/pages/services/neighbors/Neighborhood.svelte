<!-- @component Chooses the neighbors for the graph, and counts the others. -->
<script lang="ts">
  import type { Schema } from "../../../api/client";
  import Card from "../../../components/Card.svelte";
  import Failure from "../../../components/Failure.svelte";
  import { count } from "../../../text/format";
  import { callOf, edgesOf, neighborOf, type Call, type Side } from "./calls";
  import { place, shortName } from "../names";

  interface Props {
    service: Schema<"ServiceSummary">;
    neighbors: Schema<"ServiceNeighbors">;
    report?: Schema<"TrafficReport">;
    /** The keys of the neighbors that had traffic, in the order in which they are drawn. */
    active: Record<Side, string[]>;
  }
  let { service, neighbors, report, active }: Props = $props();

  /** Neighbors without traffic fill a column up to this length, which fits on a screen. */
  const IDLE_MAX = 8;

  function drawn(side: Side): Call[] {
    const edges = edgesOf(side, report);
    const known = new Map<string, Call>();
    for (const neighbor of [...neighbors[side].items, ...edges.map((edge) => neighborOf(side, edge))]) {
      const call = callOf(side, neighbor, edges, neighbors.workloads[0], report?.failedCalls);
      if (!known.has(call.key)) known.set(call.key, call);
    }
    const busy = active[side].flatMap((key) => known.get(key) ?? []);
    const idle = [...known.values()].filter((call) => !busy.includes(call) && call.neighbor.access !== "NotPermitted");
    return [...busy, ...idle].slice(0, Math.max(busy.length, IDLE_MAX));
  }
  const [callers, callees] = $derived([drawn("callers"), drawn("callees")]);
  const omitted = $derived(
    Math.max(0, neighbors.callers.total - callers.length) + Math.max(0, neighbors.callees.total - callees.length),
  );
</script>

<Card
  title="{count(neighbors.callers.allowed, 'caller')} may call it. It may call {count(
    neighbors.callees.allowed,
    'service',
  )}."
>
  {#snippet actions()}{#if report}<small class="muted">
        Calls in the last {report.windowSeconds} seconds
      </small>{/if}{/snippet}
  <div class="stack tight">
    {#await import("./ServiceGraph.svelte")}
      <p class="muted" aria-busy="true">Loading…</p>
    {:then { default: ServiceGraph }}
      <ServiceGraph name={shortName(service)} where={place(service.zone, service.kri)} {callers} {callees} />
    {:catch error}
      <Failure {error} />
    {/await}
    <small class="muted">
      Select the label of a call to see why. Dashed lines have no reported calls.
      {#if omitted}The tables below have {count(omitted, "more neighbor")}.{/if}
    </small>
  </div>
</Card>
