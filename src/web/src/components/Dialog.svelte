<!-- @component A modal dialog that is open while it exists. A child with `autofocus` gets the focus. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import Icon from "./Icon.svelte";

  let {
    title,
    wide = false,
    onclose,
    children,
  }: { title: string; wide?: boolean; onclose: () => void; children: Snippet } = $props();
  const opener = document.activeElement;

  function open(dialog: HTMLDialogElement) {
    dialog.showModal();
    return () => {
      if (opener instanceof HTMLElement) opener.focus();
    };
  }
</script>

<dialog {@attach open} class={{ wide }} aria-label={title} closedby="any" {onclose}>
  <div class="stack">
    <h2>{title}</h2>
    {@render children()}
  </div>
  <button type="button" class="quiet" aria-label="Close" onclick={onclose}><Icon name="close" /></button>
</dialog>

<style>
  dialog {
    width: 640px;
    max-width: calc(100vw - 24px);
    max-height: 84dvh;
    margin-top: 8dvh;
    padding: 20px;
    border: 1px solid var(--border);
    border-radius: 12px;
    background: var(--surface);
    color: inherit;
    box-shadow: var(--shadow);
  }
  dialog::backdrop {
    background: #0007;
  }
  .wide {
    width: 920px;
  }
  h2 {
    padding-right: 32px;
    font-size: 1rem;
  }
  button {
    position: absolute;
    top: 18px;
    right: 16px;
  }
</style>
