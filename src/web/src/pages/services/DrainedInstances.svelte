<!-- @component The instances of a service that are out of service. They get no calls, so no table of traffic has them. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Notice from "../../components/Notice.svelte";
  import { links } from "../../routing/links";
  import { count } from "../../text/format";

  let { mesh, service }: { mesh: string; service: string } = $props();

  const ROWS = 5;
  const drained = query(
    (signal) => {
      const params = { path: { mesh }, query: { service, status: "Drained", size: ROWS } };
      return data(api.GET("/meshes/{mesh}/_proxies", { params, signal }));
    },
    { kinds: ["Dataplane"] },
  );
</script>

{#if drained.data?.total}
  <Notice title="{count(drained.data.total, 'instance is', 'instances are')} drained">
    {#each drained.data.items as { name, displayName, message } (name)}
      <p><a href={links.proxy(mesh, name)}>{displayName}</a>: {message}</p>
    {/each}
  </Notice>
{/if}
