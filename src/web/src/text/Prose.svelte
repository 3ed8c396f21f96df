<!-- @component Text of the control plane, in which backticks enclose code. -->
<script lang="ts">
  let { text }: { text: string } = $props();
</script>

{#each text.split(/`([^`]+)`/) as part, index}{#if index % 2}<code>{part}</code>{:else}{part}{/if}{/each}
