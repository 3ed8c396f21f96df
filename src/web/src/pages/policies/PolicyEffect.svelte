<!-- @component Whether a resource is in effect, and its faults. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Answer from "../../components/Answer.svelte";
  import Badge from "../../components/Badge.svelte";
  import Card from "../../components/Card.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Unanswered from "../../components/Unanswered.svelte";
  import type { ResourceName } from "../../manifest/forms";
  import { someOf } from "../../preview/summary";
  import { links } from "../../routing/links";
  import { count } from "../../text/format";
  import Time from "../../text/Time.svelte";
  import { STATES } from "./states";

  let { resource }: { resource: ResourceName } = $props();
  const states = query(
    (signal) => data(api.GET("/policies/_states", { params: { query: { ...resource, exact: true } }, signal })),
    { proxies: true },
  );
</script>

<Loaded query={states}>
  {#snippet children({ items, unknown })}
    {#each items as { state, target, to, modificationTime, faults }}
      <Answer tone={STATES[state].tone} title={STATES[state].sentence}>
        {#if target}It applies to {target}{to.total ? `, for calls to ${someOf(to, 5)}` : ""}.{/if}
        {#if state === "unknown"}<a href={links.now()}>Now</a> shows why.{/if}
        Changed <Time at={modificationTime} />.
      </Answer>
      <Unanswered {unknown} />
      {#if faults.total}
        <Card title={count(faults.total, "fault")} flush>
          <ul class="items">
            {#each faults.items as { first, count: total, warning }}
              <li class="stack tight">
                <p>
                  <Badge tone={warning ? "warn" : "bad"} label={first.reason} />
                  {#if first.dataplane}on <a href={links.proxy(first.mesh, first.dataplane)}>{first.dataplane}</a>{/if}
                  {#if total > 1}and {count(total - 1)} more{/if}
                  {#if first.zone}in zone <a href={links.zone(first.zone)}>{first.zone}</a>{/if}
                </p>
                <p class="mono">{first.message}</p>
              </li>
            {/each}
          </ul>
        </Card>
      {/if}
    {/each}
  {/snippet}
</Loaded>
