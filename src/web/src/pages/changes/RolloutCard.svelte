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
  import RolloutChanges from "./RolloutChanges.svelte";
  import { formatFailed, formatResponses, isOpen, TONES, type Rollout } from "./rollouts";

  /** Without `isShown` the card is folded away, and does not load its difference. */
  let { rollout, isShown = true }: { rollout: Rollout; isShown?: boolean } = $props();
  const { type, mesh = "", name, spec } = $derived(rollout);
  const {
    phase = "Pending",
    message,
    problems = [],
    notes = [],
    untested = [],
    author,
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
  const numbers = $derived(
    ["Proxies", "Failed calls", "Before", spec.strategy?.backend ? "Other backends" : "Other proxies"].map((label) => ({
      label,
      number: true,
    })),
  );
  let error = $state.raw<unknown>();

  async function steer(action: "_promote" | "_abort" | "_undo") {
    const body = JSON.stringify(action === "_promote" ? { stage: stages.length } : {});
    const request = { method: "POST", headers: JSON_BODY, body };
    error = undefined;
    await send(`${resourcePath({ type, mesh, name })}/${action}`, request).catch((thrown) => (error = thrown));
  }
</script>

<Card title="Rollout {name}">
  {#snippet actions()}
    {#if isOpen(rollout) && session.may("preview", type)}
      {#if phase === "Paused"}<button onclick={() => steer("_promote")}>Promote</button>{/if}
      <button class="danger" onclick={() => steer("_abort")}>Abort</button>
    {:else if phase === "Completed" && session.may("preview", type)}
      <button
        class="danger"
        onclick={() => confirm(`Restore the policies from before rollout ${name}?`) && steer("_undo")}
      >
        Undo
      </button>
    {/if}
  {/snippet}
  <div class="stack tight">
    <p role="status"><Badge tone={TONES[phase]} label={phase} /> {capitalize(message ?? "")}</p>
    {#if error}<Failure {error} />{/if}
    {#if problems.length}
      <Notice tone="bad" title="The change was taken back">
        {#each problems as problem}<p>{capitalize(problem)}</p>{/each}
      </Notice>
    {/if}
    {#if notes.length || (untested.length && !problems.length)}<Notice title="Not everything is tested">
        {#each untested as calls}<p>Not exercised: {calls}</p>{/each}
        {#each notes as note}<p>{note}</p>{/each}
      </Notice>{/if}
    <dl class="facts">
      <dt>Policies</dt>
      <dd>
        {list((spec.policies ?? []).map((it) => `${it.type} ${it.name}${it.delete ? " (deleted)" : ""}`))} in mesh {mesh}
      </dd>
      {#if isShown}
        <dt>Difference</dt>
        <dd><RolloutChanges {mesh} {name} /></dd>
      {/if}
      {#if spec.accept?.length}
        <dt>Accepted to fail</dt>
        <dd>{list(spec.accept.map(({ from, to }) => `${from} to ${to}`))}</dd>
      {/if}
      <dt>Started</dt>
      <dd><Time at={rollout.creationTime} />{author ? ` by ${author}` : ""}</dd>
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
        <td>
          {planned.weight ? `${planned.weight}% of the calls` : planned.proxies}{planned.manual
            ? ", then an approval"
            : ""}
        </td>
        <td class="number">{stage?.proxies ?? "–"}</td>
        {#each [stage?.calls.staged, stage?.calls.before, stage?.calls.others] as calls}
          <td class="number">
            {stage?.skipped ? "skipped" : formatFailed(calls)}
            <div class="muted">{formatResponses(calls)}</div>
          </td>
        {/each}
      {/snippet}
    </Table>
  </div>
</Card>
