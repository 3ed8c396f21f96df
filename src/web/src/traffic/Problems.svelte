<!-- @component What `kumactl check` reports about some calls. -->
<script lang="ts">
  import type { Schema } from "../api/client";
  import Card from "../components/Card.svelte";
  import Prose from "../text/Prose.svelte";
  import Time from "../text/Time.svelte";
  import Details from "./Details.svelte";
  import { serviceLink } from "./report";
  import SeverityBadge from "./SeverityBadge.svelte";

  let { problems }: { problems: Schema<"TrafficProblem">[] } = $props();
</script>

{#if problems.length}
  <Card flush>
    <ul class="items" aria-label="Problems">
      {#each problems as { code, severity, service, message, details, remedy, since }}
        <li class="stack tight">
          <div class="row spread">
            <p class="row">
              <SeverityBadge {severity} />
              <a href={serviceLink(service)}><strong>{service.displayName}</strong></a>
              <code class="muted">{code}</code>
            </p>
            <span class="muted">Began <Time at={since} /></span>
          </div>
          <p><Prose text={message} /></p>
          <Details lines={[...details, { label: "What to do", text: remedy }]} />
        </li>
      {/each}
    </ul>
  </Card>
{/if}
