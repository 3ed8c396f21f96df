<!-- @component Which proxies run a revision, the last change of a resource, or without either the newest configuration. -->
<script lang="ts">
  import { api, data, type Schema } from "../../../api/client";
  import { promptQuery } from "../../../api/prompt-query.svelte";
  import Answer from "../../../components/Answer.svelte";
  import Card from "../../../components/Card.svelte";
  import Loaded from "../../../components/Loaded.svelte";
  import Notice from "../../../components/Notice.svelte";
  import Unanswered from "../../../components/Unanswered.svelte";
  import { links } from "../../../routing/links";
  import Command from "../../../text/Command.svelte";
  import { count } from "../../../text/format";
  import { cellsOf } from "./cells";
  import CellViews from "./CellViews.svelte";
  import Faults from "./Faults.svelte";
  import { verdict } from "./verdict";

  const props: { revision?: number; resource?: Schema<"NamedResource"> } = $props();
  const { revision, type, mesh, name } = $derived({ ...props.resource, revision: props.revision });
  const propagation = promptQuery(
    (timeout, signal) =>
      data(
        api.GET("/propagation", { params: { query: { revision, type, mesh, name, timeout, proxies: true } }, signal }),
      ),
    (report) => report.unknown.length,
    // The live stream misses late answers that other replicas and zones get.
    { proxies: true, everyMs: 2_000 },
  );
</script>

<Loaded query={propagation.best}>
  {#snippet children(report)}
    {const isExact = $derived((revision || type) && !report.unfiltered)}
    {const [tone, title, advice] = $derived(verdict(report, isExact ? "this change" : "the current configuration"))}
    {const cells = $derived(cellsOf(report))}
    {const unnamed = $derived(
      (report.acknowledgedBy ?? []).reduce(
        (rest, it) => rest - it.altered.length - it.undetermined.length,
        report.acknowledged,
      ),
    )}
    <Answer {tone} {title}>
      {advice}
      {#if !isExact}This control plane cannot tell this change from others, so it reports on all resources.{/if}
      {#if report.deniesCalls}Callers that it denies keep running streams, and connections that are drained, for about
        30 seconds.{/if}
    </Answer>
    <Unanswered unknown={report.unknown} />
    {#each report.refusedByZones ?? [] as refusal}
      <Notice tone="bad">
        <a href={links.zone(refusal.zone)}>Zone {refusal.zone}</a> refused {refusal.type}
        {refusal.name}: {refusal.reason}
      </Notice>
    {/each}
    <Faults tone="bad" items={report.unapplied?.filter((item) => !item.dataplane)} />
    {#if cells.length}
      <Card title="Propagation">
        {#snippet actions()}
          <Command
            command={revision ? `kumactl wait --revision=${revision}` : type ? "kumactl wait -f FILE" : "kumactl check"}
          />
        {/snippet}
        <div class="stack">
          <CellViews {cells} />
          {#if unnamed > 0}<p class="muted">
              Not shown: {count(unnamed, "proxy")} with the current configuration.
            </p>{/if}
        </div>
      </Card>
    {/if}
    <Faults tone="warn" items={report.warnings} />
  {/snippet}
</Loaded>
