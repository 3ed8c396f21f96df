<!-- @component The rollouts that have not ended, and the one that ended last. Earlier ones are folded away. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import { route } from "../../routing/route.svelte";
  import { count } from "../../text/format";
  import RolloutCard from "./RolloutCard.svelte";
  import { isOpen } from "./rollouts";

  const list = query((signal) => data(api.GET("/meshrollouts", { params: { query: { size: 1000 } }, signal })), {
    kinds: ["MeshRollout"],
  });
  const isWanted = ({ type, name }: { type: string; name?: string }) =>
    [type, ""].includes(route.get("type")) && [name, ""].includes(route.get("name"));
  const all = $derived(
    (list.data?.items ?? [])
      .filter(({ mesh }) => [mesh, ""].includes(route.get("mesh")))
      .filter((rollout) =>
        [{ type: "MeshRollout", name: rollout.name }, ...(rollout.spec?.policies ?? [])].some(isWanted),
      )
      .sort((a, b) => Date.parse(b.creationTime ?? "") - Date.parse(a.creationTime ?? "")),
  );
  const shown = $derived(all.filter((it, index) => isOpen(it) || !index || it.name === route.get("rollout")));
  const earlier = $derived(all.filter((it) => !shown.includes(it)));
  let showsEarlier = $state(false);
</script>

{#if all.length || list.error || list.data?.next}
  <Loaded query={list}>
    {#each shown as rollout (`${rollout.mesh} ${rollout.name}`)}<RolloutCard {rollout} />{/each}
    {#if earlier.length}
      <details bind:open={showsEarlier}>
        <summary>{count(earlier.length, "earlier rollout")}</summary>
        <div class="stack">
          {#each earlier as rollout}<RolloutCard {rollout} isShown={showsEarlier} />{/each}
        </div>
      </details>
    {/if}
    {#if list.data?.next}
      <p>Only the first 1,000 rollouts were read. <code>kumactl rollout list</code> shows all.</p>
    {/if}
  </Loaded>
{/if}

<style>
  details[open] summary {
    margin-bottom: 8px;
  }
</style>
