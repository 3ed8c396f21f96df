<!-- @component Links between the views of a page. `route.get(param)` is the ID of the view, or "" at first. -->
<script lang="ts">
  import { route } from "../routing/route.svelte";
  import { count } from "../text/format";
  import Badge from "./Badge.svelte";

  interface Props {
    tabs: readonly { id: string; label: string; count?: number }[];
    param?: string;
    label?: string;
  }
  let { tabs, param = "tab", label = "Views" }: Props = $props();
  const current = $derived(route.get(param) || tabs[0]?.id);
</script>

<nav aria-label={label}>
  {#each tabs as tab (tab.id)}
    <a href={route.with({ [param]: tab.id, offset: "" })} aria-current={tab.id === current}>
      {tab.label}
      {#if tab.count !== undefined}<Badge label={count(tab.count)} />{/if}
    </a>
  {/each}
</nav>

<style>
  nav {
    display: flex;
    flex-wrap: wrap;
    gap: 0 20px;
    box-shadow: inset 0 -1px var(--border);
  }
  a {
    padding: 8px 0;
    border-bottom: 2px solid transparent;
    color: var(--muted);
    font-weight: 500;
    text-decoration: none;
  }
  a:hover {
    color: var(--text);
  }
  a[aria-current="true"] {
    border-color: var(--accent);
    color: var(--text);
  }
</style>
