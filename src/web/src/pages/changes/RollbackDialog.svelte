<!-- @component Previews and writes the version before a change, or with `restore` the one after it. -->
<script lang="ts">
  import { untrack } from "svelte";
  import type { Schema } from "../../api/client";
  import Dialog from "../../components/Dialog.svelte";
  import Notice from "../../components/Notice.svelte";
  import PreviewAndSave from "../../preview/PreviewAndSave.svelte";
  import { links } from "../../routing/links";
  import { navigate } from "../../routing/route.svelte";
  import Command from "../../text/Command.svelte";
  import { count } from "../../text/format";
  import { kumactl } from "../../text/kumactl";

  let { change, restore, onclose }: { change: Schema<"HistoryChange">; restore: boolean; onclose: () => void } =
    $props();
  // What the user is about to confirm must not change with the next update of the page.
  const { write, refused } = untrack(() => (restore ? change.restore : change.undo));
  const { type, mesh, name, revision } = $derived(change.entry);
  const command = $derived(
    kumactl(["rollback", type.toLowerCase(), name], {
      mesh: mesh ?? "",
      [restore ? "to" : "before"]: String(revision),
    }),
  );

  function onsaved(saved: number) {
    // The Back button must not open the dialog again.
    onclose();
    navigate(links.change(saved));
  }
</script>

<Dialog title="{restore ? 'Restore' : 'Roll back'} revision {revision} of {type} {name}" wide {onclose}>
  {#if write}
    {#if !change.current}<Notice title="This also rolls back all later changes of this resource" />{/if}
    {#if write.contents?.length}
      <p>This also restores {count(write.contents.length, "resource")} of the mesh.</p>
    {/if}
    {#if write.notRestored?.length}
      <Notice title="This does not restore">
        {#each write.notRestored as what}<p>{what}</p>{/each}
      </Notice>
    {/if}
    <p><Command command={write.kubectl?.manifest ? `${command} | ${write.kubectl.command}` : command} /></p>
    <PreviewAndSave
      write={{ ...write, skipStages: true }}
      saveLabel={write.verb === "delete" ? `Delete ${name}` : `Restore ${name}`}
      {onsaved}
      oncancel={onclose}
    />
  {:else}
    <Notice title="This is not possible">{refused}</Notice>
  {/if}
</Dialog>
