<!-- @component How far a rollout has come, and which proxies have had its change. -->
<script lang="ts">
  import { json } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Notice from "../../components/Notice.svelte";
  import type { ResourceName } from "../../manifest/forms";
  import { resourcePath } from "../../manifest/stored";
  import RolloutCard from "./RolloutCard.svelte";
  import type { Rollout } from "./rollouts";

  let { resource }: { resource: ResourceName } = $props();
  const found = query((signal) => json<Rollout>(resourcePath(resource), { signal }), { kinds: ["MeshRollout"] });
</script>

{#if found.error?.status === 404}
  <Notice tone="info" title="This rollout is no longer stored">It is unknown which proxies had its change.</Notice>
{:else}
  <Loaded query={found}>
    {#snippet children(rollout)}<RolloutCard {rollout} />{/snippet}
  </Loaded>
{/if}
