<!-- @component Says that everything on the page may be out of date, and why. -->
<script lang="ts">
  import { live } from "../api/live.svelte";
  import Notice from "../components/Notice.svelte";
  import { links } from "../routing/links";
  import { session } from "../session/session.svelte";
  import { capitalize } from "../text/format";

  const since = $derived(live.currentAt ? ` (last update at ${new Date(live.currentAt).toLocaleTimeString()})` : "");
</script>

{#if live.lost}
  <div>
    <Notice tone="bad" title="What you see may be out of date{since}">
      {#if live.error?.denied}
        You are not signed in. <button onclick={() => (session.signingIn = true)}>Sign in</button>
      {:else if live.error?.status}
        Live updates failed, and are being retried: {live.error.message}
      {:else if live.error}
        The control plane does not answer. Check your network and kuma-cp, or open another replica. This page reconnects
        by itself.
      {:else}
        {capitalize(live.cutOff ?? "")}. See <a href={links.controlPlane()}>Control plane</a>.
      {/if}
    </Notice>
  </div>
{/if}

<style>
  div {
    --radius: 0;
    position: sticky;
    top: 0;
    z-index: 10;
    border-bottom: 1px solid var(--bad);
  }
</style>
