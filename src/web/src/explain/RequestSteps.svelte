<!-- @component The verdict on a request, and its way from the caller to the endpoints. Children are the remedy. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import type { Schema } from "../api/client";
  import Answer from "../components/Answer.svelte";
  import Badge from "../components/Badge.svelte";
  import type { Status, Tone } from "../design/tone";
  import { links } from "../routing/links";
  import { count } from "../text/format";
  import Prose from "../text/Prose.svelte";
  import Problems from "../traffic/Problems.svelte";
  import { SEVERITY, calls, latency, outcome, symptoms, trafficTone, worstSeverity } from "../traffic/rates";
  import Caveats from "./Caveats.svelte";
  import PolicyLink from "./PolicyLink.svelte";
  import ValueTable from "./ValueTable.svelte";

  let { explanation, children }: { explanation: Schema<"RequestExplanation">; children: Snippet } = $props();
  const { verdict, from, to, scope, gateway = [], routes, caveats, partial, observed } = $derived(explanation);

  const VERDICTS: Record<Schema<"RequestVerdict">, Status & { result: string }> = {
    Allowed: { tone: "ok", label: "Allowed", result: "is allowed" },
    Denied: { tone: "bad", label: "Denied", result: "is denied" },
    OutOfScope: { tone: "bad", label: "Out of scope", result: "is out of the scope of the caller" },
    Redirected: { tone: "info", label: "Redirected", result: "is answered by a route" },
    Failed: { tone: "bad", label: "Fails", result: "fails" },
    Mixed: { tone: "warn", label: "Mixed", result: "depends on the endpoint that gets it" },
    Unknown: { tone: "warn", label: "Unknown", result: "has an unknown result" },
  };
  const [tone, result] = $derived.by((): [Tone, string] => {
    const { tone, result } = VERDICTS[verdict];
    if (tone !== "ok") return [tone, result];
    if (observed) {
      const { traffic, problems } = observed;
      const alarm = worstSeverity(problems) === SEVERITY.error ? "bad" : "warn";
      if (traffic.errors) return [alarm, `${result}, but ${traffic.errors < calls(traffic) ? "some " : ""}calls fail`];
      if (traffic.denied) return [alarm, `${result}, but recent calls were denied`];
      if (problems.length) return [alarm, `${result}, but calls have problems`];
    }
    // A permission does not prove that calls succeed.
    const works =
      observed && !observed.notes.length && trafficTone(worstSeverity(observed.problems), observed.traffic) === "ok";
    return [caveats.length ? "warn" : works ? "ok" : "info", result];
  });
  const share = (percent: number) => (percent < 100 ? `${Number(percent.toFixed(1))}%: ` : "");
</script>

{#snippet settings(label: string, values: Schema<"EffectiveValue">[])}
  {#if values.length}
    <details><summary class="muted">{label}</summary><ValueTable {label} {values} /></details>
  {/if}
{/snippet}

{#snippet rule(policy?: Schema<"PolicyField"> | null)}
  {#if policy}<p><PolicyLink {policy} /></p>{/if}
{/snippet}

<Answer {tone} title="The request from {from.name} to {to.name} {result}">
  {#if observed}
    {const { traffic, windowSeconds, notes } = $derived(observed)}
    {const facts = $derived([
      outcome(traffic),
      symptoms(traffic),
      traffic.latency && `p95 ${latency(traffic.latency.p95Ms)}`,
    ])}
    <p>
      Calls in the last {windowSeconds} seconds, with any method and path: {facts.filter(Boolean).join(" · ") ||
        "none reported"}
    </p>
    <p><Prose text={notes.join(" ")} /></p>
  {:else}
    This is what the configuration says. What happens to real calls is not known.
  {/if}
</Answer>
<Caveats {caveats} {partial} />
{@render children()}
<Problems problems={observed?.problems ?? []} />
<dl class="facts">
  <dt>Caller</dt>
  <dd>
    <a href={links.kri(from.kri)}>{from.name}</a> in zone {from.zone},
    {#if from.spiffeId}as <code>{from.spiffeId}</code>{:else}in plaintext{/if}
  </dd>
  <dt>Scope</dt>
  <dd>{scope.message}{@render rule(scope.policy)}</dd>
  {#each gateway as step}
    {const { tone, label } = $derived(VERDICTS[step.verdict])}
    <dt>{step.label}</dt>
    <dd>
      {#if step.verdict !== "Allowed"}<Badge {tone} {label} />{/if}
      {step.message}{@render settings("Limits of the listener", step.values)}
    </dd>
  {/each}
  {#each routes as route}
    <dt>Route</dt>
    <dd>
      {share(route.percent)}{route.message}
      {@render rule(route.rule)}
      {@render settings("Timeouts and retries", route.values)}
    </dd>
    {#each route.backends as backend}
      <dt>Backend</dt>
      <dd>{share(backend.percent)}{backend.service.name}{@render settings("Connections", backend.values)}</dd>
      {#if backend.zones?.length}
        <dt>Plan</dt>
        <dd>
          {#each backend.zones as { zone, percent, message }}<p>{Math.round(percent)}% to {zone}: {message}</p>{/each}
        </dd>
      {/if}
      {#each backend.endpoints as group}
        {const { tone, label } = $derived(VERDICTS[group.verdict])}
        <dt>{group.standby ? "Standby" : "Endpoints"}</dt>
        <dd>
          <p>
            <Badge {tone} {label} />
            {group.total ? `${count(group.total, "endpoint")} in zone` : "Zone"}
            {group.zone}{group.via.length ? `, through ${group.via.join(", ")}` : ""}
            <span class="muted">{group.instances.map((it) => it.dataplane ?? it.address).join(", ")}</span>
          </p>
          <p>{group.message}</p>
          {@render rule(group.access?.rule)}
          {@render settings("Limits of the server", group.values)}
        </dd>
      {/each}
    {/each}
  {/each}
</dl>
