<!-- @component How many proxies, services, policies and zones there are. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import { links } from "../../routing/links";
  import { session } from "../../session/session.svelte";
  import { count } from "../../text/format";

  // It visits every proxy, so it does not follow each change.
  const insight = query((signal) => data(api.GET("/global-insight", { signal })), { everyMs: 5_000 });
</script>

{#snippet tile(label: string, href: string, total: number)}
  <a {href}><strong>{count(total)}</strong> <span class="muted">{label}</span></a>
{/snippet}

<Loaded query={insight}>
  {#snippet children({ dataplanes, services, policies, zones })}
    <div>
      {@render tile("Proxies", links.proxies(), dataplanes.total)}
      {@render tile("Services", links.services(), services.internal.total + services.external.total)}
      {@render tile("Policies", links.policies(), policies.total)}
      {#if session.mode === "global"}{@render tile("Zones", links.zones(), zones.controlPlanes.total)}{/if}
    </div>
  {/snippet}
</Loaded>

<style>
  div {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(100px, 1fr));
    gap: 16px;
  }
  a {
    display: grid;
    padding: 10px 16px;
    border: 1px solid var(--border);
    border-radius: var(--radius);
    background: var(--surface);
    color: inherit;
    text-decoration: none;
  }
  a:hover {
    border-color: var(--border-strong);
  }
  strong {
    font-size: 1.375rem;
    line-height: 1.3;
  }
</style>
