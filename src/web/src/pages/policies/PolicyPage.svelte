<!-- @component One policy, or a resource of any other kind except secrets. -->
<script lang="ts">
  import { query } from "../../api/query.svelte";
  import Card from "../../components/Card.svelte";
  import Dialog from "../../components/Dialog.svelte";
  import Empty from "../../components/Empty.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Notice from "../../components/Notice.svelte";
  import PageHeader from "../../components/PageHeader.svelte";
  import { yamlForPlatform } from "../../manifest/forms";
  import { readManifest } from "../../manifest/stored";
  import { parseManifest, toYaml } from "../../manifest/yaml-text";
  import PreviewAndSave from "../../preview/PreviewAndSave.svelte";
  import { links } from "../../routing/links";
  import { route } from "../../routing/route.svelte";
  import { session } from "../../session/session.svelte";
  import Code from "../../text/Code.svelte";
  import { kumactl } from "../../text/kumactl";
  import GatewayDetails from "./GatewayDetails.svelte";
  import PolicyEffect from "./PolicyEffect.svelte";
  import SelectedProxies from "./SelectedProxies.svelte";

  const resource = { type: route.param("kind"), mesh: route.param("mesh"), name: route.param("name") };
  const { type, name } = resource;
  const [isPolicy, isSecret] = [Boolean(session.kind(type)?.policy), type.endsWith("Secret")];
  const current = isSecret ? undefined : query((signal) => readManifest(resource, signal), { kinds: [type] });
  const command = kumactl([isPolicy ? "inspect" : "get", type.toLowerCase(), name], { output: isPolicy ? "" : "yaml" });
  const crumbs = isSecret
    ? []
    : [
        { label: "Policies", href: links.policies() },
        { label: type, href: links.policies({ kind: type }) },
      ];
  let deleting = $state(false);
</script>

<PageHeader title={name} {crumbs} {command}>
  <a class="button" href={links.changes(resource)}>History</a>
  {#if current?.data?.stored && !current.data.readOnly}
    <button class="danger" onclick={() => (deleting = true)}>Delete…</button>
    <a class="button primary" href={links.edit({ kind: type, name })}>Edit</a>
  {/if}
</PageHeader>

{#if current}
  <Loaded query={current}>
    {#snippet children({ stored, readOnly, ...platform })}
      {#if stored}
        <PolicyEffect {resource} />
        {#if readOnly}<Notice tone="info" title="Read-only">{readOnly}</Notice>{/if}
        {#if type === "MeshGateway"}<GatewayDetails
            mesh={resource.mesh}
            {name}
            displayName={stored.labels["kuma.io/display-name"] ?? name}
          />{/if}
        <div class="columns">
          {#if isPolicy}{#key stored.manifest}<SelectedProxies policy={resource} />{/key}{/if}
          <div class="stack">
            <Card title="YAML"><Code text={yamlForPlatform(stored.manifest, platform)} label="the YAML" /></Card>
            {#if stored.status}<Card title="Status">
                <Code text={toYaml(parseManifest(stored.status).fields)} label="the status" />
              </Card>{/if}
            <Card title="All labels">
              <dl class="facts">
                {#each Object.entries(stored.labels) as [key, value]}<dt>{key}</dt>
                  <dd>{value}</dd>{/each}
              </dl>
            </Card>
          </div>
        </div>
      {:else}
        <Empty title="{type} {name} does not exist">
          If it was deleted, <a href={links.changes(resource)}>its history</a> can restore it.
        </Empty>
      {/if}
    {/snippet}
  </Loaded>
{:else}
  <Empty title="The web interface does not show secrets">
    An administrator can read this {type} with the command above.
  </Empty>
{/if}

{#if deleting}
  <Dialog title="Delete {type} {name}?" wide onclose={() => (deleting = false)}>
    <PreviewAndSave write={{ verb: "delete", ...resource }} oncancel={() => (deleting = false)} />
  </Dialog>
{/if}
