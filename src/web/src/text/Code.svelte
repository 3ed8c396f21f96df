<!-- @component A block of YAML, JSON or log lines that the user can copy. -->
<script lang="ts">
  import CopyButton from "./CopyButton.svelte";

  let { text, label = "the text" }: { text: string; label?: string } = $props();
  let source = $state<HTMLElement>();
</script>

<div>
  <pre bind:this={source}>{text}</pre>
  <CopyButton {source} label="Copy {label}" />
</div>

<style>
  div {
    display: flex;
    align-items: start;
    padding: 4px;
    border-radius: 6px;
    background: var(--sunken);
    color: var(--text);
  }
  pre {
    flex: 1;
    padding: 5px 8px;
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }
</style>
