<!-- @component The first page: the problems of all meshes, and the latest changes. -->
<script lang="ts">
  import { api, data, type Schema } from "../../api/client";
  import { promptQuery } from "../../api/prompt-query.svelte";
  import Answer from "../../components/Answer.svelte";
  import Card from "../../components/Card.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import PageHeader from "../../components/PageHeader.svelte";
  import { links } from "../../routing/links";
  import { count } from "../../text/format";
  import { rate } from "../../traffic/rates";
  import ChangeTable from "../changes/ChangeTable.svelte";
  import { historyQuery } from "../changes/history";
  import Finding from "./Finding.svelte";
  import Totals from "./Totals.svelte";

  /** So many causes of a finding and changes fit on a screen. `kumactl check` and Changes have the others. */
  const ROWS = 5;
  /** The changes among which the one just before a problem is searched. */
  const RECENT_CHANGES = 50;

  const isSilence = ({ code }: Schema<"CheckFinding">) => code === "ZoneOffline" || code === "ReplicaUnreachable";
  const check = promptQuery(
    (timeout, signal) => data(api.GET("/check", { params: { query: { items: ROWS, timeout } }, signal })),
    (report) => report.findings.filter(isSilence).reduce((sum, finding) => sum + (finding.total ?? 1), 0),
    // Clocks, expiry and silence cause no event.
    { proxies: true, everyMs: 5_000 },
  );
  const history = historyQuery(() => ({ size: RECENT_CHANGES }));
</script>

<PageHeader
  title="Now"
  question="What is wrong, since when, and what was changed just before?"
  command="kumactl check"
/>
<Loaded query={check.best}>
  {#snippet children(report)}
    <!-- The replica that has not answered yet may be the leader, and have the proxies that look offline. -->
    {const findings = $derived(
      report.findings.filter(({ code }) => !(check.waiting && /Offline|Unreachable|Disconnected|NoLeader/.test(code))),
    )}
    {const errors = $derived(findings.filter((finding) => finding.severity === "error").length)}
    {const warnings = $derived(findings.length > errors ? count(findings.length - errors, "warning") : "")}
    {#snippet coverage()}
      Checked {count(report.connectedProxies, "connected proxy")} in {report.meshes
        ? `your meshes (${report.meshes.join(", ")})`
        : "all meshes"}.
      {#if report.traffic?.callsPerSecond}
        {const { callsPerSecond, failuresPerSecond } = $derived(report.traffic)}
        Of <a href={links.services({ tab: "graph" })}>{rate(callsPerSecond)} calls a second</a>, {failuresPerSecond
          ? rate(failuresPerSecond)
          : "none"} fail.
      {:else if report.traffic}
        There were no calls in the last minute.
      {/if}
      {#if !report.complete}This is partial: not all replicas and zones have answered.{/if}
    {/snippet}
    {#if errors}
      <Answer
        tone="bad"
        title="{count(errors, 'problem needs', 'problems need')} attention{warnings && `, and ${warnings}`}"
        children={coverage}
      />
    {:else if check.waiting}
      <Answer tone="warn" title="Waiting for a replica or zone" children={coverage} />
    {:else if findings.some(({ code }) => code === "TrafficUnknown") || (!warnings && report.connectedProxies && !report.traffic)}
      <Answer tone="warn" title="It is not known whether all calls succeed" children={coverage} />
    {:else if warnings || !report.complete}
      <Answer tone="warn" title="No errors found{warnings && `, but ${warnings}`}" children={coverage} />
    {:else if report.connectedProxies}
      <Answer tone="ok" title="No problems found" children={coverage} />
    {:else}
      <Answer tone="info" title="No proxy is connected yet">
        Start <code>kuma-dp</code> beside a service, or enable sidecar injection for a namespace.
      </Answer>
    {/if}
    {#each findings as finding (finding.code)}
      <Finding {finding} changes={history.best.data?.items ?? []} />
    {/each}
  {/snippet}
</Loaded>
<Totals />
<Loaded query={history.best}>
  {#snippet children(page)}
    <Card title="Latest changes" flush>
      {#snippet actions()}
        {#if page.unknown?.length}<span class="muted">Without zones that did not answer.</span>{/if}
        <a href={links.changes()}>All changes</a>
      {/snippet}
      <ChangeTable entries={page.items.slice(0, ROWS)} />
    </Card>
  {/snippet}
</Loaded>
