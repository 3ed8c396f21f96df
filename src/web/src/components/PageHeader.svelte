<!-- @component The title of a page, its question, and the command that gives the same. Children are its actions. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import Command from "../text/Command.svelte";

  interface Props {
    title: string;
    question?: string;
    command?: string;
    /** The pages above this one. */
    crumbs?: { label: string; href: string }[];
    children?: Snippet;
  }
  let { title, question, command, crumbs = [], children }: Props = $props();
</script>

<svelte:head><title>{title} · Kuma</title></svelte:head>

<header class="row spread">
  <div>
    {#if crumbs.length}
      <nav class="row muted" aria-label="Breadcrumb">
        {#each crumbs as { label, href }}<a {href}>{label}</a><span aria-hidden="true">/</span>{/each}
      </nav>
    {/if}
    <h1>{title}</h1>
    {#if question}<p class="muted">{question}</p>{/if}
  </div>
  <div class="row">
    {#if command}<Command {command} />{/if}
    {@render children?.()}
  </div>
</header>

<style>
  header {
    gap: 12px 24px;
    margin-bottom: 4px;
    overflow-wrap: anywhere;
  }
  a {
    color: inherit;
    font-size: 0.8125rem;
  }
</style>
