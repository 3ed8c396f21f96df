<!-- @component Loads and shows the page of the address. It is created anew for each path. -->
<script lang="ts">
  import Notice from "../components/Notice.svelte";
  import PageHeader from "../components/PageHeader.svelte";
  import { route } from "../routing/route.svelte";
  import Redirect from "../routing/Redirect.svelte";

  const page = route.match?.load() ?? Redirect;
</script>

{#snippet failed(error: unknown)}
  <PageHeader title="This page could not be shown" command="kumactl status" />
  <Notice tone="bad" title="The control plane may be unreachable, or may have been upgraded">{error}</Notice>
  <p><button onclick={() => location.reload()}>Reload</button></p>
{/snippet}

<svelte:boundary {failed} onerror={(error) => console.error(error)}>
  {#await page}
    <p class="sr-only" aria-busy="true">Loading…</p>
  {:then Page}
    <Page />
  {:catch error}
    {@render failed(error)}
  {/await}
</svelte:boundary>
