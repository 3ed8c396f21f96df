<!-- @component A field with suggestions for the name of a service, which is a query parameter. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import { route } from "../../routing/route.svelte";
  import { session } from "../../session/session.svelte";
  import { fullName } from "../services/names";

  let { label, param }: { label: string; param: string } = $props();
  const id = $props.id();
  let text = $derived(route.get(param));
  let used = $state(false);

  const suggestions = query(async (signal) => {
    if (!used) return undefined;
    const params = { path: { mesh: session.mesh }, query: { name: text.split(/[.@:]/)[0], size: 20 } };
    return data(api.GET("/meshes/{mesh}/_services", { params, signal }));
  });
  const apply = () => route.set({ [param]: text.trim(), offset: "" });
</script>

<input
  type="search"
  list={id}
  aria-label={label}
  placeholder={label}
  spellcheck="false"
  bind:value={text}
  onfocus={() => (used = true)}
  oninput={() => text || apply()}
  onchange={apply}
/>
<datalist {id}>
  {#each suggestions.data?.items ?? [] as { kri }}<option value={fullName(kri)}></option>{/each}
</datalist>
