<!-- @component The calls to a service in the last hour or day, and the changes of the last hour. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import Card from "../../components/Card.svelte";
  import Failure from "../../components/Failure.svelte";
  import Table from "../../components/Table.svelte";
  import { links } from "../../routing/links";
  import { count } from "../../text/format";
  import type { Series } from "../../traffic/Chart.svelte";
  import { clockTime, DAY, HOUR, listPeriods } from "../../traffic/periods";
  import RateCells, { RATE_COLUMNS } from "../../traffic/RateCells.svelte";
  import { calls, latency, rate, symptoms, throughput } from "../../traffic/rates";

  interface Props {
    history: Schema<"TrafficPoint">[];
    changes: Schema<"RecentChange">[];
    /** Whether `history` covers a day. */
    isDay: boolean;
    /** Whether the user asks for that. */
    wantsDay: boolean;
  }
  let { history, changes, isDay, wantsDay = $bindable() }: Props = $props();

  const LATEST_CHANGES = 3;
  /** The charts begin with the first call or change, but are not shorter than this. */
  const MIN_PERIODS = 10;
  const RATE: Series[] = [
    { label: "Retries", tone: "neutral", value: (it) => it.retries },
    { label: "Calls", tone: "info", value: calls },
  ];
  const FAILURES: Series[] = [
    { label: "Denied", tone: "warn", value: (it) => it.denied },
    { label: "Errors", tone: "bad", value: (it) => it.errors },
  ];
  const ofClass = (wanted: Schema<"StatusClass">) => (traffic: Schema<"TrafficRates">) =>
    traffic.statuses.reduce((total, it) => total + (it.class === wanted ? it.rate : 0), 0);
  const STATUSES: Series[] = [
    { label: "3xx", tone: "neutral", value: ofClass("redirect") },
    { label: "4xx", tone: "warn", value: ofClass("clientError") },
    { label: "5xx", tone: "bad", value: ofClass("serverError") },
  ];
  const CONNECTIONS: Series[] = [
    { label: "Open", tone: "info", value: (it) => it.tcp?.open },
    { label: "Stalled", tone: "warn", value: (it) => it.stalled },
  ];
  const BYTES: Series[] = [
    { label: "From clients", tone: "neutral", value: (it) => it.tcp?.clientBytes },
    { label: "From the service", tone: "info", value: (it) => it.tcp?.serverBytes },
  ];
  const LATENCY: Series[] = [
    { label: "p50", tone: "neutral", value: (it) => it.latency?.p50Ms },
    { label: "p95", tone: "info", value: (it) => it.latency?.p95Ms },
    { label: "p99", tone: "warn", value: (it) => it.latency?.p99Ms },
  ];

  let asTable = $state(false);
  const span = $derived(isDay ? DAY : HOUR);
  const periods = $derived.by(() => {
    const first = Math.min(...[...history, ...changes].map(({ time }) => Date.parse(time)));
    return listPeriods(history, span).filter(({ end }, index, all) => end > first || index >= all.length - MIN_PERIODS);
  });
  const marks = $derived(
    changes.map(({ time, description, resource, revision, zone }) => ({
      time: Date.parse(time),
      description,
      href: revision ? links.change(revision, { zone, ...resource }) : links.resource(resource),
    })),
  );
</script>

{#snippet list(some: typeof marks)}
  {#each some as { time, description, href }}
    <p><span class="muted number">{clockTime(time)}</span> <a {href}>{description}</a></p>
  {/each}
{/snippet}

<Card title={span.title} flush>
  {#snippet actions()}
    <button aria-pressed={wantsDay} onclick={() => (wantsDay = !wantsDay)}>24 hours</button>
    {#if history.length}<button aria-pressed={asTable} onclick={() => (asTable = !asTable)}>Table</button>{/if}
  {/snippet}
  {#if !history.length}
    <p class="charts muted">No call to this service was reported.</p>
  {:else if asTable}
    <Table label="Calls over time" columns={["From", ...RATE_COLUMNS, "Failures"]} rows={history.toReversed()}>
      {#snippet row({ time, traffic })}
        <td>{clockTime(Date.parse(time))}</td>
        <RateCells row={{ traffic }} />
        <td>{symptoms(traffic)}</td>
      {/snippet}
    </Table>
  {:else}
    <div class="charts">
      {#await import("../../traffic/Chart.svelte")}
        <p class="muted" aria-busy="true">Loading…</p>
      {:then { default: Chart }}
        <Chart title="Calls per second" series={RATE} format={rate} {periods} {marks} />
        <Chart title="Failures per second" series={FAILURES} format={rate} {periods} {marks} />
        {#if history.some((it) => it.traffic.statuses.length)}
          <Chart title="Statuses per second" series={STATUSES} format={rate} {periods} {marks} />
        {/if}
        {#if history.some((it) => it.traffic.tcp)}
          <Chart title="TCP connections" series={CONNECTIONS} format={rate} {periods} {marks} />
          <Chart title="Bytes" series={BYTES} format={throughput} {periods} {marks} />
        {/if}
        {#if history.some((it) => it.traffic.latency)}
          <Chart title="Latency" series={LATENCY} format={latency} {periods} {marks} />
        {/if}
      {:catch error}
        <Failure {error} />
      {/await}
    </div>
  {/if}
  {#if marks.length}
    <div class="changes" role="group" aria-label="Changes">
      <h3>{isDay ? "Changes of the last hour" : "Changes"}</h3>
      {@render list(marks.slice(0, LATEST_CHANGES))}
      {#if marks.length > LATEST_CHANGES}
        <details>
          <summary class="muted">{count(marks.length - LATEST_CHANGES, "earlier change")}</summary>
          {@render list(marks.slice(LATEST_CHANGES))}
        </details>
      {/if}
    </div>
  {/if}
</Card>

<style>
  .charts {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(280px, 100%), 1fr));
    gap: 16px 24px;
    padding: 16px;
  }
  .changes {
    padding: 8px 16px;
    border-top: 1px solid var(--border);
    font-size: 0.8125rem;
    line-height: 24px;
  }
</style>
