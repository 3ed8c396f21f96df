<!-- @component Copies the text of an element to the clipboard. -->
<script lang="ts">
  import Icon from "../components/Icon.svelte";

  let { source, label }: { source: HTMLElement | undefined; label: string } = $props();
  let copied = $state(false);

  async function copy() {
    if (!source) return;
    try {
      await navigator.clipboard.writeText(source.textContent);
      copied = true;
    } catch {
      // Pages on plain HTTP have no Clipboard API.
      getSelection()?.selectAllChildren(source);
      copied = document.execCommand("copy");
    }
    setTimeout(() => (copied = false), 1500);
  }
</script>

<button type="button" class="quiet" title={label} aria-label={copied ? "Copied" : label} onclick={copy}>
  <Icon name={copied ? "check" : "copy"} size={14} />
</button>
