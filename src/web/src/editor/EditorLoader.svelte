<!-- @component Loads what the editor needs: the stored resource, the schema of its kind, and the text of a new one. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { api, data } from "../api/client";
  import { query } from "../api/query.svelte";
  import Loaded from "../components/Loaded.svelte";
  import Notice from "../components/Notice.svelte";
  import { fieldsOf } from "../manifest/field-path";
  import { initialValue, type FieldSchema } from "../manifest/field-schema";
  import { forPlatform, yamlForPlatform, type Platform, type ResourceName } from "../manifest/forms";
  import { readManifest } from "../manifest/stored";
  import { toYaml } from "../manifest/yaml-text";
  import Editor from "./Editor.svelte";
  import { STARTERS } from "./starters";

  const given: { resource: ResourceName; proposal: string } = $props();
  const { resource, proposal } = untrack(() => ({ ...given }));
  const { type, mesh, name } = resource;
  let schema: FieldSchema | undefined;
  const loaded = query(
    async (signal) => {
      schema ??= (await data(api.GET("/_schema", { params: { query: { type } }, signal }))) as FieldSchema;
      return { schema, current: await readManifest(resource, signal) };
    },
    { kinds: [type] },
  );

  function starter(schema: FieldSchema, platform: Platform): string {
    if (proposal) return yamlForPlatform(proposal, platform);
    const names = { mesh: mesh || undefined, name: name || `my-${type.replace(/^Mesh(?=.)/, "").toLowerCase()}` };
    const spec = STARTERS[type]?.[1];
    return toYaml(forPlatform({ ...fieldsOf(initialValue(schema)), ...names, ...(spec && { spec }) }, platform));
  }
</script>

<Loaded query={loaded}>
  {#snippet children({ schema, current })}
    {#if current.readOnly}
      <Notice tone="info" title="This cannot be changed here">{current.readOnly}</Notice>
    {:else}
      <Editor {resource} {current} {schema} starter={starter(schema, current)} refresh={loaded.refresh} />
    {/if}
  {/snippet}
</Loaded>
