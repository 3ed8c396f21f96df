<!-- @component The YAML and the command that make a previewed write on Kubernetes. It notices when the write has arrived. -->
<script lang="ts">
  import { api, data } from "../api/client";
  import { query } from "../api/query.svelte";
  import Notice from "../components/Notice.svelte";
  import { forKubectlApply, forPlatform, objectName } from "../manifest/forms";
  import { readManifest } from "../manifest/stored";
  import { parseManifest } from "../manifest/yaml-text";
  import { links } from "../routing/links";
  import Code from "../text/Code.svelte";
  import Command from "../text/Command.svelte";
  import { shellWord } from "../text/format";
  import { requestPreview, type PreviewedWrite } from "./write";

  let {
    previewed,
    onarrived,
    retry,
  }: { previewed: PreviewedWrite; onarrived: (revision: number) => void; retry: () => void } = $props();
  const { verb, resource, current } = $derived(previewed);
  const { name, namespace } = $derived(objectName(resource.name, current));
  const before = $derived(parseManifest(current.stored?.manifest ?? "").fields);
  const yaml = $derived(forKubectlApply(previewed.yaml, before ? forPlatform(before, current) : {}));
  const words = $derived.by(() => {
    if (verb === "delete")
      return ["delete", `${resource.type.toLowerCase()}.kuma.io`, name, ...(namespace ? ["-n", namespace] : [])];
    return [...(before ? ["apply"] : ["create", "--save-config"]), "-f", `${name}.yaml`];
  });

  // svelte-ignore state_referenced_locally (each preview has its own component)
  const kinds = [resource.type, "Config"];
  let lastRecord: number | undefined;
  const progress = query(
    async (signal) => {
      // On Kubernetes, a change gets its number from the history, a moment after the write.
      const history = await data(api.GET("/history", { params: { query: { ...resource, size: 1 } }, signal }));
      const record = history.items[0]?.revision ?? 0;
      lastRecord ??= record;
      const { stored } = await readManifest(resource, signal);
      if (stored?.manifest === current.stored?.manifest) return "waiting";
      const { resources } = await requestPreview(previewed.request, { effects: false, signal });
      if (verb === "delete" ? stored : resources[0]?.action !== "unchanged") return "overtaken";
      if (record !== lastRecord) onarrived(record);
      return "arrived";
    },
    { kinds },
  );
</script>

{#if progress.data === "arrived"}
  <Notice tone="info" title="The change has arrived">
    <a href={links.resource(resource)}>See whether it is in effect</a>.
  </Notice>
{:else if progress.data === "overtaken"}
  <Notice title="The resource was changed after this preview"><button onclick={retry}>Preview again</button></Notice>
{:else}
  <section class="stack tight" aria-label="kubectl">
    <h3>Make this change with kubectl</h3>
    <p class="muted">
      If Helm or Git manages the object, make it there instead. This page continues when the change arrives.
      {#if verb === "apply" && before}Add the annotations of your own file: the control plane does not know them.{/if}
    </p>
    {#if verb === "apply"}<Code text={yaml} label="the YAML" />{/if}
    {#if previewed.report?.resources[0]?.contents}
      <div class="row"><Command command="kubectl annotate mesh {shellWord(name)} kuma.io/cascade-delete=true" /></div>
    {/if}
    <div class="row">
      {#if verb === "apply"}<a
          class="button primary"
          download="{name}.yaml"
          href="data:application/yaml,{encodeURIComponent(yaml)}"
        >
          Download YAML
        </a>{/if}
      <Command command="kubectl {words.map(shellWord).join(' ')}" />
    </div>
  </section>
{/if}
