<!-- @component Whether the control plane can lose a machine, and its replicas. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Answer from "../../components/Answer.svelte";
  import Badge from "../../components/Badge.svelte";
  import Card from "../../components/Card.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Notice from "../../components/Notice.svelte";
  import PageHeader from "../../components/PageHeader.svelte";
  import Table from "../../components/Table.svelte";
  import Tabs from "../../components/Tabs.svelte";
  import { route } from "../../routing/route.svelte";
  import { config } from "../../session/config";
  import { session } from "../../session/session.svelte";
  import { capitalize } from "../../text/format";
  import Prose from "../../text/Prose.svelte";
  import IngressReplicas from "./IngressReplicas.svelte";
  import RaftVitals from "./RaftVitals.svelte";
  import Settings from "./Settings.svelte";

  // A replica that fails causes no write.
  const replicas = query((signal) => data(api.GET("/replicas", { signal })), { everyMs: 2000 });
</script>

<PageHeader title="Control plane" question="Can I lose a machine now?" command="kumactl status" />

<Loaded query={replicas}>
  {#snippet children({ spareMachines, summary, advice, items, faults })}
    {const healthy = $derived(spareMachines && items.every((replica) => !replica.problem))}
    <Answer tone={healthy ? "ok" : spareMachines === undefined ? "bad" : "warn"} title={summary}>
      <Prose text={advice} />
    </Answer>
    {#each faults as { reason, message }}<Notice tone="bad" title={reason}><Prose text={message} /></Notice>{/each}
    <Tabs
      tabs={[
        { id: "replicas", label: "Replicas", count: items.length },
        { id: "settings", label: "Settings" },
      ]}
    />
    {#if route.get("tab") === "settings"}
      <Settings />
    {:else}
      <Card flush>
        <Table label="Replicas" columns={["Replica", "Status", "Role", "Instance", "Release"]} rows={items}>
          {#snippet row(replica)}
            <td>
              <strong>{replica.address || replica.instance}</strong>
              {#if replica.current}<Badge label="Serves this page" />{/if}
            </td>
            <td>
              {#if replica.problem}
                <Badge tone="bad" label={replica.instance ? "Unhealthy" : "Unreachable"} />
                <p class="muted">{replica.problem}</p>
              {:else}
                <Badge tone="ok" label="Working" />
              {/if}
            </td>
            <td>{capitalize(replica.role)}</td>

            <td class="nowrap">
              {replica.instance}
              {#if replica.id}<span class="muted">ID {replica.id}</span>{/if}
            </td>
            <td>{replica.release || "–"}</td>
          {/snippet}
        </Table>
      </Card>
      {#if items.some(({ id }) => typeof id === "number") && session.access.manageReplicas}
        <IngressReplicas />
        <RaftVitals />
      {/if}
      <Card title="About">
        <dl class="facts">
          <dt>Mode</dt>
          <dd>{config.mode === "global" ? "Global control plane" : `Zone ${config.zone}`}</dd>
          <dt>Environment</dt>
          <dd>{capitalize(config.environment)}</dd>
          <dt>Store</dt>
          <dd>{capitalize(config.storeType)}</dd>
          <dt>Release</dt>
          <dd>{config.release}, compatible with Kuma {config.version}</dd>
          <dt>Web interface</dt>
          <dd><a href="licenses.txt" target="_blank">Licenses of included packages</a></dd>
        </dl>
      </Card>
    {/if}
  {/snippet}
</Loaded>
