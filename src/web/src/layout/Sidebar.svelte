<!-- @component The navigation. In a narrow window, it is a bar with a menu. -->
<script lang="ts">
  import type { Schema } from "../api/client";
  import { live } from "../api/live.svelte";
  import Badge from "../components/Badge.svelte";
  import Icon from "../components/Icon.svelte";
  import logo from "../design/logo.svg";
  import { navigate, route } from "../routing/route.svelte";
  import { MESH, OVERVIEW, SYSTEM } from "../routing/sections";
  import { config } from "../session/config";
  import { session } from "../session/session.svelte";
  import Account from "./Account.svelte";

  let { access, onsearch, onskip }: { access?: Schema<"UserAccess">; onsearch: () => void; onskip: () => void } =
    $props();
  let open = $state(false);
  // In a zone, both pages are about its replicas.
  const system = $derived(
    SYSTEM.filter(({ id }) => !access || access.viewSettings || (id === "zones" && config.mode === "global")),
  );

  function selectMesh(select: HTMLSelectElement) {
    const page = MESH.find(({ id }) => id === route.match?.section) ?? MESH[0];
    navigate(page.link({ mesh: select.value }));
    // The user may have chosen to stay with an unsaved edit.
    select.value = session.mesh;
  }
</script>

{#snippet entries(pages: typeof OVERVIEW | typeof MESH | typeof system)}
  {#each pages as { id, label, link }}
    <a href={link()} aria-current={id === route.match?.section && "page"} onclick={() => (open = false)}>
      <Icon name={id} />{label}
    </a>
  {/each}
{/snippet}

<header>
  <div class="column">
    <button class="skip" onclick={onskip}>Skip to content</button>
    <div class="brand">
      <img src={logo} alt="" width="28" height="28" />
      <p>
        <strong>Kuma</strong><small class="muted">{config.mode === "global" ? "Global" : `Zone ${config.zone}`}</small>
      </p>
      {#if live.lost}<Badge tone="bad" label="Stale" />{:else if live.currentAt}<Badge tone="info" label="Live" />{/if}
      <button class="toggle" aria-label="Menu" aria-expanded={open} onclick={() => (open = !open)}>
        <Icon name="menu" />
      </button>
    </div>
    <div class={["menu", { open }]}>
      <button class="search" onclick={onsearch}><Icon name="search" />Search <kbd>Ctrl K</kbd></button>
      <nav aria-label="Main">
        {@render entries(OVERVIEW)}
        <label class="group">
          Mesh
          <select value={session.mesh} onchange={(event) => selectMesh(event.currentTarget)}>
            {#each new Set([...session.meshes, session.mesh]) as name (name)}<option>{name}</option>{/each}
          </select>
        </label>
        {@render entries(MESH)}
        {#if system.length}
          <p class="group">System</p>
          {@render entries(system)}
        {/if}
      </nav>
      <Account {access} />
    </div>
  </div>
</header>

<style>
  header {
    background: var(--surface);
    box-shadow: 0 0 0 1px var(--border);
  }
  .column,
  .menu,
  nav {
    display: flex;
    flex: 1;
    flex-direction: column;
    gap: 14px;
  }
  .column {
    padding: 10px 12px;
  }
  .skip {
    position: fixed;
  }
  .skip:not(:focus) {
    left: -100vw;
  }
  .brand,
  .group,
  a {
    display: flex;
    align-items: center;
    gap: 10px;
  }
  .brand p {
    display: grid;
    flex: 1;
    line-height: 1.25;
    overflow-wrap: anywhere;
  }
  .search {
    gap: 10px;
    padding-inline: 7px;
    border-color: var(--border);
    color: var(--muted);
    font-weight: 400;
  }
  kbd {
    margin-left: auto;
  }
  nav {
    gap: 2px;
  }
  a {
    padding: 6px 8px;
    border-radius: 6px;
    color: var(--muted);
    font-weight: 500;
    text-decoration: none;
  }
  a:hover {
    background: var(--sunken);
  }
  a[aria-current="page"] {
    background: var(--accent-soft);
    color: var(--accent);
  }
  .group {
    margin: 16px 0 4px 8px;
    color: var(--muted);
    font-size: 0.75rem;
  }
  select {
    flex: 1;
    min-width: 0;
    min-height: 28px;
    padding: 2px 4px;
    border-color: var(--border);
    font-size: 0.8125rem;
  }
  @media (width < 860px) {
    .menu:not(.open) {
      display: none;
    }
  }
  @media (width >= 860px) {
    .column {
      position: sticky;
      top: 0;
      height: 100dvh;
      padding-top: 20px;
      overflow-y: auto;
    }
    .toggle {
      display: none;
    }
  }
</style>
