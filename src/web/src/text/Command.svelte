<!-- @component A command that the user can copy. Quote its arguments with `shellWord`. -->
<script lang="ts">
  import CopyButton from "./CopyButton.svelte";

  let { command }: { command: string } = $props();
  let source = $state<HTMLElement>();
</script>

<span class="command"><code bind:this={source}>{command}</code><CopyButton {source} label="Copy the command" /></span>

<style>
  .command {
    display: inline-flex;
    align-items: center;
    gap: 6px;
    width: fit-content;
    max-width: 100%;
    padding: 1px 1px 1px 10px;
    border: 1px solid var(--border);
    border-radius: 6px;
    background: var(--sunken);
    color: var(--text);
  }
  code {
    padding-block: 4px;
    font-size: 0.75rem;
    overflow-wrap: anywhere;
  }
  code::before {
    content: "$ " / "";
    color: var(--muted);
  }
</style>
