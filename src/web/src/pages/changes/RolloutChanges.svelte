<!-- @component The fields that a rollout changes in each of its policies. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";

  let { mesh, name }: { mesh: string; name: string } = $props();
  const changes = query(
    (signal) =>
      data(api.GET("/meshes/{mesh}/meshrollouts/{name}/_changes", { params: { path: { mesh, name } }, signal })),
    { kinds: ["MeshRollout"] },
  );
</script>

{#each changes.data?.items ?? [] as change}
  <div>{change.type} {change.name} is {change.action}</div>
  {#each change.fields.items as { field, before, after }}
    <div class="mono">
      {field}:
      {#if before != null}<del>{before}</del>{/if}
      {#if after != null}<ins>{after}</ins>{/if}
    </div>
  {/each}
  {#if change.fields.total > change.fields.items.length}
    <div class="muted">and {change.fields.total - change.fields.items.length} more fields</div>
  {/if}
{:else}
  <span class="muted">{changes.error ? "It could not be read." : "–"}</span>
{/each}
