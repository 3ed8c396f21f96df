<!-- @component A page of the admin API of a running Envoy, with a filter for its lines. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Empty from "../../components/Empty.svelte";
  import Filter from "../../list/Filter.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Pager from "../../list/Pager.svelte";
  import { kumactl } from "../../text/kumactl";
  import { paging } from "../../routing/paging";
  import { route } from "../../routing/route.svelte";
  import Code from "../../text/Code.svelte";
  import Command from "../../text/Command.svelte";
  import Time from "../../text/Time.svelte";

  let { mesh, name, type }: { mesh: string; name: string; type: "xds" | "stats" | "clusters" } = $props();
  /** A configuration can have a million lines, which would freeze the browser. */
  const LINES_PER_PAGE = 1000;
  /** One line of JSON says little without those around it. */
  const context = $derived(type === "xds" ? 8 : 0);

  const output = query(async (signal) => {
    const params = { path: { mesh, name, type } };
    const text = await data(api.GET("/meshes/{mesh}/dataplanes/{name}/{type}", { params, parseAs: "text", signal }));
    return (type === "xds" ? JSON.stringify(JSON.parse(text), null, 2) : text).trimEnd().split("\n");
  });

  function matching(lines: string[]): string[] {
    const wanted = route.get("line").toLowerCase();
    if (!wanted) return lines;
    let end = 0;
    return lines.flatMap((line, index) => {
      if (!line.toLowerCase().includes(wanted)) return [];
      const start = Math.max(end, index - context);
      const gap = context && start > end ? ["…"] : [];
      end = index + context + 1;
      return [...gap, ...lines.slice(start, end)];
    });
  }
</script>

<div class="row spread">
  <div class="row">
    <Filter label="Filter lines" param="line" />
    <button onclick={output.refresh}>Refresh</button>
    {#if output.loadedAt}<small class="muted">Read <Time at={output.loadedAt} /></small>{/if}
  </div>
  <Command command={kumactl(["inspect", "dataplane", name], { type: type === "xds" ? "config-dump" : type })} />
</div>
<Loaded query={output}>
  {#snippet children(all)}
    {const lines = $derived(matching(all))}
    {const { offset } = $derived(paging())}
    <Pager total={lines.length} size={LINES_PER_PAGE} />
    {#if lines.length}
      <Code text={lines.slice(offset, offset + LINES_PER_PAGE).join("\n")} label="these lines" />
    {:else}
      <Empty title="No line contains this text">Change the filter.</Empty>
    {/if}
  {/snippet}
</Loaded>
