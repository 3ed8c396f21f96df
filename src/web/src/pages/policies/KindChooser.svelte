<!-- @component The kinds that the user can create, with their purposes. -->
<script lang="ts">
  import Empty from "../../components/Empty.svelte";
  import { STARTERS } from "../../editor/starters";
  import { links } from "../../routing/links";
  import { kindGroups, mayCreate } from "./kinds";
</script>

{#each kindGroups().filter(({ kinds }) => kinds.some(mayCreate)) as { label, kinds }}
  <h2>{label}</h2>
  <nav aria-label="Kinds: {label}">
    {#each kinds.filter(mayCreate) as { name }}
      <a href={links.edit({ kind: name })}><strong>{name}</strong> <span class="muted">{STARTERS[name]?.[0]}</span></a>
    {/each}
  </nav>
{:else}
  <Empty title="You cannot create resources here">
    This API is read-only, or you must sign in as a user who may write.
  </Empty>
{/each}

<style>
  nav {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(280px, 1fr));
    gap: 8px;
  }
  a {
    display: grid;
    padding: 10px 14px;
    border: 1px solid var(--border);
    border-radius: var(--radius);
    background: var(--surface);
    text-decoration: none;
  }
  a:hover {
    border-color: var(--accent);
  }
</style>
