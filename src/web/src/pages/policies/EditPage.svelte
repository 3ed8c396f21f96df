<!-- @component Edits the resource `kind` and `name`. Without a name it creates one, from `yaml` or from a starter. -->
<script lang="ts">
  import PageHeader from "../../components/PageHeader.svelte";
  import EditorLoader from "../../editor/EditorLoader.svelte";
  import { nameOf } from "../../manifest/forms";
  import { parseManifest } from "../../manifest/yaml-text";
  import { links } from "../../routing/links";
  import { route } from "../../routing/route.svelte";
  import { session } from "../../session/session.svelte";
  import KindChooser from "./KindChooser.svelte";

  const proposal = $derived(route.get("yaml"));
  const type = $derived(route.get("kind") || nameOf(parseManifest(proposal).fields ?? {}).type);
  const mesh = $derived(session.kind(type)?.scope === "Mesh" ? session.mesh : "");
  const name = $derived(proposal ? "" : route.get("name"));
  const crumbs = $derived([
    { label: "Policies", href: links.policies() },
    ...(name ? [{ label: name, href: links.policy(mesh, type, name) }] : []),
  ]);
</script>

<PageHeader title="{name ? 'Edit' : 'New'} {type || 'policy'}" {crumbs} command="kumactl diff -f FILE" />

{#if type}
  {#key [type, name, proposal].join()}<EditorLoader resource={{ type, mesh, name }} {proposal} />{/key}
{:else}
  <KindChooser />
{/if}
