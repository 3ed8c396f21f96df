<!-- @component What would let a caller use a port: a new permission, or a change of the rule that denies it. -->
<script lang="ts">
  import { api, data, type Schema } from "../api/client";
  import { query } from "../api/query.svelte";
  import Loaded from "../components/Loaded.svelte";
  import Notice from "../components/Notice.svelte";
  import type { Write } from "../preview/write";
  import { links } from "../routing/links";
  import { session } from "../session/session.svelte";
  import { PERMISSION, permission } from "./permission";
  import PolicyLink from "./PolicyLink.svelte";

  interface Props {
    from: Schema<"ExplainedProxy">;
    to: Schema<"ExplainedService">;
    /** Both are empty for all requests. */
    request: { method: string; path: string };
    onpropose: (write: Write) => void;
  }
  let { from, to, request, onpropose }: Props = $props();
  const id = $derived(from.spiffeId ?? "");
  const port = $derived(to.kri);

  const callers = query(
    async (signal) => {
      const params = { path: { mesh: session.mesh, name: port }, query: { first: [id], size: 1 } };
      const { callers } = await data(api.GET("/meshes/{mesh}/_services/{name}/_neighbors", { params, signal }));
      return callers.items.filter((caller) => (caller.spiffeId ?? "") === id);
    },
    { kinds: [PERMISSION] },
  );
</script>

<Loaded query={callers}>
  {#snippet children([caller])}
    {#each caller?.decisions.filter((it) => it.kri === port && !it.access.allowed) ?? [] as { missing, access, zone }}
      {#if caller && missing}
        <Notice tone="info" title="No permission allows this call in zone {zone}">
          <div class="row spread">
            {#if session.may("preview", PERMISSION)}
              <p>
                You can allow <code>{id}</code> on <code>{port}</code>. You see the effect before anything is saved.
              </p>
              <button class="primary" onclick={() => onpropose(permission(caller, to.name, missing, request))}>
                Preview the permission
              </button>
            {:else}
              <p>Ask the owner of the service for a {PERMISSION} that allows <code>{id}</code>.</p>
            {/if}
          </div>
        </Notice>
      {:else if id && access.rule}
        <Notice tone="info" title="A rule denies this call in zone {zone}">
          It wins over every rule that allows, so another permission would not help. Change
          <PolicyLink policy={access.rule} />.
        </Notice>
      {/if}
    {/each}
    {#if !id}
      <Notice tone="info" title="The caller has no identity">
        No permission can match it until a <a href={links.identity()}>MeshIdentity</a> selects its proxy.
      </Notice>
    {/if}
  {/snippet}
</Loaded>
