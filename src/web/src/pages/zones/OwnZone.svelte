<!-- @component What the control plane of a zone knows: its own connection to the global control plane. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Answer from "../../components/Answer.svelte";
  import Card from "../../components/Card.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import { links } from "../../routing/links";
  import { config } from "../../session/config";
  import Command from "../../text/Command.svelte";
  import { capitalize, count, shellWord } from "../../text/format";
  import Prose from "../../text/Prose.svelte";

  const replicas = query((signal) => data(api.GET("/replicas", { signal })), { everyMs: 2000 });
</script>

<Loaded query={replicas}>
  {#snippet children({ items, faults, spareMachines })}
    {const outage = $derived(faults.find(({ reason }) => reason === "ZoneDisconnected"))}
    {const working = $derived(items.filter(({ problem }) => !problem))}
    {#if !config.federated}
      <Answer tone="info" title="Zone {config.zone} is the only zone.">
        It has no global control plane, so it cannot fall behind or be cut off.
      </Answer>
    {:else if outage}
      <Answer tone="bad" title="Zone {config.zone} is cut off.">
        <Prose text={capitalize(outage.message)} />. It keeps the policies and services that it has received.
      </Answer>
    {:else if spareMachines === undefined || !working.some(({ role }) => role === "leader")}
      <Answer tone="warn" title="Zone {config.zone} may be cut off.">
        Its own <a href={links.controlPlane()}>control plane</a> is impaired.
      </Answer>
    {:else}
      <Answer tone="ok" title="Zone {config.zone} is connected to the global control plane.">
        The web interface there shows the progress of all zones.
      </Answer>
    {/if}
    <div class="columns">
      <Card title="This zone">
        <dl class="facts">
          <dt>Name</dt>
          <dd>{config.zone}</dd>
          <dt>Environment</dt>
          <dd>{capitalize(config.environment)}</dd>
          <dt>Control plane</dt>
          <dd><a href={links.controlPlane()}>{working.length} of {count(items.length, "replica")} working</a></dd>
        </dl>
      </Card>
      {#if !config.federated}
        <Card title="Connect it to other zones">
          <div class="stack tight">
            <p class="muted">
              First apply the output of <code>kumactl export</code> to a global control plane. Then run there:
            </p>
            <Command command="kumactl generate join-token --zone {shellWord(config.zone ?? '')}" />
          </div>
        </Card>
      {/if}
    </div>
  {/snippet}
</Loaded>
