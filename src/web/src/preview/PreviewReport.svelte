<!-- @component What a write would change: the summary, then calls, faults, and the differences of proxies in groups. -->
<script lang="ts">
  import type { Schema } from "../api/client";
  import Answer from "../components/Answer.svelte";
  import Badge from "../components/Badge.svelte";
  import Notice from "../components/Notice.svelte";
  import { links } from "../routing/links";
  import { count } from "../text/format";
  import { rate } from "../traffic/rates";
  import SeenCalls from "../traffic/SeenCalls.svelte";
  import { brokenCalls, callSentence, changedCalls, closedConnections, someOf, summarize } from "./summary";

  let { report }: { report: Schema<"PreviewReport"> } = $props();
  const calls = $derived(changedCalls(report));
  const broken = $derived(brokenCalls(report));
  const closed = $derived(closedConnections(report));
  const sum = (of: (mesh: Schema<"MeshPreview">) => number) =>
    report.meshes.reduce((total, mesh) => total + of(mesh), 0);
  const offline = $derived(sum((mesh) => mesh.offlineProxies));
  const warnings = $derived(report.resources.flatMap((resource) => resource.warnings));
  const otherWarnings = $derived(
    report.warnings.filter(({ message }) => !warnings.some((text) => text.includes(message))),
  );
  const inZone = (zone?: string) => (zone ? ` in zone ${zone}` : "");
</script>

{#snippet more({ total, items }: { total: number; items: unknown[] })}
  {#if total > items.length}<p class="muted">{count(total - items.length)} more are not listed.</p>{/if}
{/snippet}

{#snippet faults(items: Schema<"UnappliedStatus">[])}
  {#each items as { origins, zone, message }}
    <p>
      {#each origins as origin}<a href={links.resource(origin)}>
          {origin.type}
          {origin.name}
        </a>{": "}{/each}{message}{inZone(zone)}
    </p>
  {/each}
{/snippet}

<Answer {...summarize(report)}>
  {#each report.resources.flatMap((resource) => resource.errors) as { field, message }}<p>
      <code>{field}</code>
      {message}
    </p>{/each}
  Nothing has been saved.
  {#if offline}Offline proxies ({count(offline)}) get the change when they connect.{/if}
</Answer>

{#if broken.length}
  <Notice tone={broken.some((it) => it.callsPerSecond !== 0) ? "bad" : "warn"} title="Calls that work now would fail">
    <div class="stack tight">
      {#each broken as { service, zone, requests, percent, message, callers, callsPerSecond }}
        {const names = $derived(someOf({ ...callers, items: callers.items.map((it) => it.name) }, 4))}
        <p>
          {percent < 100 ? `${percent}% of the calls` : "Calls"} from {names}{inZone(zone)} to
          <strong>{service}</strong>{requests.total ? ` (${someOf(requests, 4)})` : ""}: {message}.
          {#if callsPerSecond}
            These callers now make <strong>{rate(callsPerSecond)} calls a second</strong> to the service.
          {:else}
            {callsPerSecond === 0 ? "These callers do not call the service now." : "Their current rate is unknown."}
          {/if}
        </p>
      {/each}
      {@render more({ total: sum((mesh) => mesh.brokenCalls?.total ?? 0), items: broken })}
    </div>
  </Notice>
{/if}
{#each report.meshes as { zone, deniedCallers }}
  {#if deniedCallers?.total}
    <Notice tone="bad" title="This denies callers that were seen{inZone(zone)}">
      <SeenCalls calls={deniedCallers} />
    </Notice>
  {/if}
{/each}
{#if !report.complete}
  <Notice title="This preview is partial">
    {#each report.unknown as { zone, why }}<p>Zone {zone} is missing: {why}</p>{/each}
    {#each report.notCovered as effect}<p>It does not show {effect}.</p>{/each}
  </Notice>
{/if}
{#if report.unapplied.length}
  <Notice tone="bad" title="This would be stored, but not be in effect">{@render faults(report.unapplied)}</Notice>
{/if}
{#if closed.length}
  <Notice title="This closes open connections">
    {#each closed as { proxies, zone, subjects, message }}
      <p>At {someOf(proxies, 4)}{inZone(zone)}, for {someOf(subjects, 5)}: {message}.</p>
    {/each}
  </Notice>
{/if}
{#if warnings.length || otherWarnings.length}
  <Notice title="Check that this is intended">
    {#each warnings as warning}<p>{warning}</p>{/each}
    {@render faults(otherWarnings)}
  </Notice>
{/if}

{#if calls.length}
  <div class="stack tight">
    {#each calls as call}
      <p>
        <Badge tone={call.decision.allowed ? "info" : "bad"} label={call.decision.allowed ? "Allowed" : "Denied"} />
        {callSentence(call, Infinity)}{inZone(call.zone)} <span class="muted">· {call.message}</span>
      </p>
    {/each}
    {@render more({ total: sum((mesh) => mesh.deniedCalls.total + mesh.allowedCalls.total), items: calls })}
  </div>
{/if}

{#each report.meshes as { zone, groups }}
  {#each groups.items as { proxies, differences }, index}
    <details open={index < 3 && differences.total <= 8}>
      <summary>
        <strong>{count(proxies.total, "proxy")}{inZone(zone)}</strong> <span class="muted">{someOf(proxies, 4)}</span>
      </summary>
      {#each differences.items as { setting, subjects, field, before, after }}
        <p class="row spread">
          <span title={field}>{setting} <span class="muted">· {someOf(subjects, 5)}</span></span>
          {#if before !== undefined || after !== undefined}<code>
              {before ?? "not set"} → <strong>{after ?? "not set"}</strong>
            </code>{/if}
        </p>
      {/each}
      {@render more(differences)}
      {#if proxies.total > 4}<p class="muted">Proxies: {someOf(proxies, Infinity)}</p>{/if}
    </details>
  {/each}
  {@render more(groups)}
{/each}

{#if report.derived.total}
  <details open={report.derived.total <= 8}>
    <summary><strong>It also affects {count(report.derived.total, "other resource")}</strong></summary>
    {#each report.derived.items as { type, name, action }}<p>{type} {name} would be {action}</p>{/each}
    {@render more(report.derived)}
  </details>
{/if}

<style>
  details {
    border: 1px solid var(--border);
    border-radius: var(--radius);
    font-size: 0.8125rem;
    overflow-wrap: anywhere;
  }
  details > * {
    padding: 6px 12px;
  }
  details > p {
    border-top: 1px solid var(--border);
  }
</style>
