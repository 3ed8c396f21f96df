<!-- @component One change: whether it is everywhere, its difference, and the way back. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Answer from "../../components/Answer.svelte";
  import Card from "../../components/Card.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Notice from "../../components/Notice.svelte";
  import PageHeader from "../../components/PageHeader.svelte";
  import { toYaml } from "../../manifest/yaml-text";
  import { links } from "../../routing/links";
  import { route } from "../../routing/route.svelte";
  import { session } from "../../session/session.svelte";
  import Diff from "../../text/Diff.svelte";
  import { kumactl } from "../../text/kumactl";
  import Time from "../../text/Time.svelte";
  import { changeTitle, ON_NEW_RECORD } from "./history";
  import LastChange from "./LastChange.svelte";
  import RollbackDialog from "./RollbackDialog.svelte";
  import RolloutOutcome from "./RolloutOutcome.svelte";
  import Propagation from "./propagation/Propagation.svelte";

  const revision = route.param("revision");
  const zone = $derived(route.get("zone") || undefined);
  const wanted = $derived({ zone, type: route.get("type"), mesh: route.get("mesh"), name: route.get("name") });
  const change = query(
    (signal) => data(api.GET("/history/{revision}", { params: { path: { revision }, query: wanted }, signal })),
    ON_NEW_RECORD,
  );
  const yaml = (document: unknown) => (document ? toYaml(document) : "");
</script>

<PageHeader
  title={change.data ? changeTitle(change.data.entry) : `Revision ${revision}`}
  crumbs={[{ label: "Changes", href: links.changes() }]}
  command={kumactl(["history"], { revision, zone, mesh: "" })}
>
  {#if change.data && session.may("preview", change.data.entry.type)}
    {#if !change.data.current && change.data.restore.write}
      <button onclick={() => route.set({ rollback: "restore" })}>Restore this version</button>
    {/if}
    {#if change.data.undo.write}
      <button class="primary" onclick={() => route.set({ rollback: "undo" })}>Roll back</button>
    {/if}
  {/if}
</PageHeader>

{#if change.error?.status === 404}
  <Notice tone="info" title="There is no record of this revision">{change.error.message}</Notice>
  <Propagation />
{:else}
  <Loaded query={change}>
    {#snippet children(found)}
      {const { entry } = $derived(found)}
      {const { type, mesh, name } = $derived(entry)}
      {const exists = $derived(found.current && entry.action !== "deleted" && !zone)}
      {#if type === "MeshRollout" && !zone}
        <RolloutOutcome resource={entry} />
      {:else if !found.current}
        <Answer tone="neutral" title="A later change has replaced this one">
          <p>The control plane does not keep what proxies answered to earlier versions.</p>
          <LastChange resource={entry} />
        </Answer>
      {:else if entry.propagationRevision}
        <Propagation revision={entry.propagationRevision} />
      {:else}
        <Propagation resource={exists ? entry : undefined} />
      {/if}
      <div class="columns">
        <Card title="Difference">
          <div class="stack tight">
            {#if found.withheld}<p class="muted">{found.withheld}</p>{/if}
            {#if found.before || found.after}<Diff before={yaml(found.before)} after={yaml(found.after)} />{/if}
          </div>
        </Card>
        <Card title="Record">
          <dl class="facts">
            <dt>Who</dt>
            <dd>
              {entry.author ?? "not shown"}
              {#if entry.address}<span class="muted">from {entry.address}</span>{/if}
            </dd>
            <dt>When</dt>
            <dd><Time at={entry.time} /> <span class="muted">({new Date(entry.time).toLocaleString()})</span></dd>
            <dt>Resource</dt>
            <dd>
              {#if exists}<a href={links.resource(entry)}>{name}</a>{:else}{name}{/if} ·
              <a href={links.changes({ type, mesh, name, zone })}>All its changes</a>
            </dd>
            {#if mesh}<dt>Mesh</dt>
              <dd>{mesh}</dd>{/if}
            {#if zone}<dt>Written in zone</dt>
              <dd><a href={links.zone(zone)}>{zone}</a></dd>{/if}
            {#if entry.via}<dt>Through</dt>
              <dd class="mono">{entry.via}</dd>{/if}
            {#if found.others?.length}<dt>Written with</dt>
              <dd>
                {#each found.others as other}<div>
                    <a href={links.change(revision, { zone, ...other })}>{other.type} {other.name}</a>
                  </div>{/each}
              </dd>{/if}
            {#each entry.also ?? [] as other}<dt>Also {other.action}</dt>
              <dd>{other.count} × {other.type}</dd>{/each}
            {#if found.undo.refused}<dt>Rollback</dt>
              <dd>{found.undo.refused}</dd>{/if}
          </dl>
        </Card>
      </div>
      {#if route.get("rollback")}
        <RollbackDialog
          change={found}
          restore={route.get("rollback") === "restore"}
          onclose={() => route.set({ rollback: "" })}
        />
      {/if}
    {/snippet}
  </Loaded>
{/if}
