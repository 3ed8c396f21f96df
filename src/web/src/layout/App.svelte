<!-- @component The frame around all pages. -->
<script lang="ts">
  import { live } from "../api/live.svelte";
  import Dialog from "../components/Dialog.svelte";
  import Loaded from "../components/Loaded.svelte";
  import { route } from "../routing/route.svelte";
  import { session } from "../session/session.svelte";
  import SignInForm from "../session/SignInForm.svelte";
  import CurrentPage from "./CurrentPage.svelte";
  import Sidebar from "./Sidebar.svelte";
  import SignInPage from "./SignInPage.svelte";
  import StaleBanner from "./StaleBanner.svelte";

  const started = session.start();
  let main = $state<HTMLElement>();
  let searching = $state(false);
  let shownPath = route.path;

  // Loads the code of the page while the session loads. CurrentPage reports a failure.
  route.match?.load().catch(() => {});

  $effect(() => {
    if (route.path === shownPath) return;
    shownPath = route.path;
    searching = false;
    main?.focus({ preventScroll: true });
    scrollTo(0, 0);
  });

  function onkeydown(event: KeyboardEvent) {
    if (event.key !== "k" || !(event.ctrlKey || event.metaKey) || event.defaultPrevented) return;
    event.preventDefault();
    searching = !searching;
  }
</script>

<svelte:document {onkeydown} />

{#if session.lockedOut}<SignInPage access={started.data?.access} />{:else}
  <div class={["frame", { stale: live.lost }]}>
    <Sidebar access={started.data?.access} onsearch={() => (searching = true)} onskip={() => main?.focus()} />
    <main tabindex="-1" bind:this={main}>
      <StaleBanner />
      <div class="page stack">
        {#if started.data}
          <!-- Not `session.mesh`: it changes when a mesh is deleted, which would cancel a write in an open dialog. -->
          {#key `${route.get("mesh")}/${route.path}`}<CurrentPage />{/key}
        {:else}
          <h1 class="sr-only">Kuma</h1>
          <Loaded query={started}>{""}</Loaded>
        {/if}
      </div>
    </main>
    {#if searching && started.data}
      {const onclose = () => (searching = false)}
      {#await import("../pages/search/SearchDialog.svelte") then { default: SearchDialog }}
        <SearchDialog {onclose} />
      {:catch}
        <Dialog title="The search could not be loaded" {onclose}>
          Reload the page when the control plane is reachable.
        </Dialog>
      {/await}
    {/if}
    {#if session.signingIn}
      <Dialog title="Sign in" onclose={() => (session.signingIn = false)}><SignInForm /></Dialog>
    {/if}
  </div>
{/if}

<style>
  main {
    min-width: 0;
    outline: none;
  }
  .page {
    max-width: 1440px;
    margin-inline: auto;
    padding: 16px 12px 48px;
  }
  @media (width >= 860px) {
    .frame {
      display: grid;
      grid-template-columns: 216px 1fr;
    }
    .page {
      padding: 24px 32px 48px;
    }
  }
</style>
