<!-- @component A proposed permission as YAML, with its preview. -->
<script lang="ts">
  import { stringify } from "yaml";
  import PreviewAndSave from "../preview/PreviewAndSave.svelte";
  import type { Write } from "../preview/write";
  import { links } from "../routing/links";
  import { session } from "../session/session.svelte";
  import Code from "../text/Code.svelte";

  let { write, ...events }: { write: Write; onsaved: (revision: number) => void; oncancel: () => void } = $props();
  const yaml = $derived(stringify(write.document));
</script>

<div class="row spread">
  <h3>The narrowest permission for this call</h3>
  <a href={links.edit({ kind: write.type, yaml })} {@attach (link) => link.focus()}>Open in the editor</a>
</div>
<PreviewAndSave {write} saveLabel="Save the permission" {...events} />
<!-- On Kubernetes, the preview ends with the object for kubectl. -->
{#if !session.kubernetes}<Code text={yaml} label="the permission" />{/if}
