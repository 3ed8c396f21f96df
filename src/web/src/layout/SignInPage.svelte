<!-- @component The only page for somebody who may read nothing. -->
<script lang="ts">
  import type { Schema } from "../api/client";
  import logo from "../design/logo.svg";
  import { credentials } from "../session/credentials.svelte";
  import { session } from "../session/session.svelte";
  import SignInForm from "../session/SignInForm.svelte";
  import Account from "./Account.svelte";

  let { access }: { access?: Schema<"UserAccess"> } = $props();
  const user = $derived(credentials.rejected || access?.authentication === "anonymous" ? undefined : access);
  const groups = $derived(user?.groups.filter((group) => group !== "mesh-system:authenticated") ?? []);
  const title = $derived(user ? "You have no role yet" : "Sign in to Kuma");
</script>

<svelte:head><title>{title}</title></svelte:head>

<main class="stack">
  <h1 class="row"><img src={logo} alt="" width="32" height="32" />{title}</h1>
  {#if user}
    <p>
      You are signed in as <strong>{user.name}</strong>,
      {#if groups.length}with the groups <strong>{groups.join(", ")}</strong>.{:else}without groups.{/if}
    </p>
    <p>Ask an administrator for an AccessRoleBinding that names you or a group of yours.</p>
    <p><button class="primary" onclick={() => session.refresh()}>Check again</button></p>
  {:else}
    <SignInForm />
  {/if}
  <Account access={user} />
</main>

<style>
  main {
    width: 600px;
    max-width: calc(100vw - 24px);
    margin: 10dvh auto 24px;
    padding: 24px;
    border: 1px solid var(--border);
    border-radius: 12px;
    background: var(--surface);
  }
</style>
