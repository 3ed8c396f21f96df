<!-- @component One rollout: its stages with their error rates, and the buttons that steer it. -->
<script lang="ts">
  import { send } from "../../api/client";
  import Badge from "../../components/Badge.svelte";
  import Card from "../../components/Card.svelte";
  import Failure from "../../components/Failure.svelte";
  import Notice from "../../components/Notice.svelte";
  import Table from "../../components/Table.svelte";
  import { resourcePath } from "../../manifest/stored";
  import { someOf } from "../../preview/summary";
  import { JSON_BODY } from "../../preview/write";
  import { session } from "../../session/session.svelte";
  import { capitalize } from "../../text/format";
  import Time from "../../text/Time.svelte";
  import { formatFailed, isOpen, TONES, type Rollout } from "./rollouts";

  let { rollout }: { rollout: Rollout } = $props();
  const { type, mesh = "", name, spec } = $derived(rollout);
  const {
    phase = "Pending",
    message,
    problems = [],
    notes = [],
    stages = [],
    members = {},
  } = $derived(rollout.status ?? {});
  const rows = $derived(
    (spec.strategy?.stages ?? []).map((planned, index) => ({ planned, index, stage: stages[index] })),
  );
  const list = (items: string[]) => someOf({ items, total: items.length }, 3);
  const places = $derived(
    Object.entries(members).map(
      ([zone, { all, proxies = [] }]) => `${all ? "all proxies" : list(proxies)} in zone ${zone}`,
    ),
  );
  const numbers = ["Proxies", "Failed calls", "Before", "Other proxies"].map((label) => ({ label, number: true }));
  let error = $state.raw<unknown>();

  async function steer(action: "_promote" | "_abort") {
    const request = { method: "POST", headers: JSON_BODY, body: JSON.stringify({ stage: stages.length }) };
    error = undefined;
    await send(`${resourcePath({ type, mesh, name })}/${action}`, request).catch((thrown) => (error = thrown));
  }
</script>

<Card title="Rollout {name}">
  {#snippet actions()}
    {#if isOpen(rollout) && session.may("preview", type)}
      {#if phase === "Paused"}<button onclick={() => steer("_promote")}>Promote</button>{/if}
      <button class="danger" onclick={() => steer("_abort")}>Abort</button>
    {/if}
  {/snippet}
  <div class="stack tight">
    <p role="status"><Badge tone={TONES[phase]} label={phase} /> {capitalize(message ?? "")}</p>
    {#if error}<Failure {error} />{/if}
    {#if problems.length}
      <Notice tone="bad" title="The policies were not written">
        {#each problems as problem}<p>{capitalize(problem)}</p>{/each}
      </Notice>
    {/if}
    {#if notes.length}<Notice title="Not everything is tested">
        {#each notes as note}<p>{note}</p>{/each}
      </Notice>{/if}
    <dl class="facts">
      <dt>Policies</dt>
      <dd>
        {list((spec.policies ?? []).map((it) => `${it.type} ${it.name}${it.delete ? " (deleted)" : ""}`))} in mesh {mesh}
      </dd>
      <dt>Started</dt>
      <dd><Time at={rollout.creationTime} /></dd>
      {#if places.length && phase !== "Completed"}
        <dt>{isOpen(rollout) ? "In effect on" : "Taken back from"}</dt>
        <dd>{places.join(", ")}</dd>
      {/if}
    </dl>
    <Table label="Stages of {name}" columns={["Stage", "Size", ...numbers]} {rows}>
      {#snippet row({ planned, index, stage })}
        <td>
          {index + 1}
          {#if isOpen(rollout) && index + 1 === stages.length}<Badge tone="info" label="Current" />{/if}
        </td>
        <td>{planned.proxies}{planned.manual ? ", then an approval" : ""}</td>
        <td class="number">{stage?.proxies ?? "–"}</td>
        {#each [stage?.calls.staged, stage?.calls.before, stage?.calls.others] as calls}
          <td class="number">{formatFailed(calls)}</td>
        {/each}
      {/snippet}
    </Table>
  </div>
</Card>
