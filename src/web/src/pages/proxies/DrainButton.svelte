<!-- @component Drains an instance after asking for the reason, or returns a drained one to service. -->
<script lang="ts">
  import { api, ApiError, data, type Schema } from "../../api/client";
  import Dialog from "../../components/Dialog.svelte";
  import Failure from "../../components/Failure.svelte";
  import { session } from "../../session/session.svelte";
  import Command from "../../text/Command.svelte";
  import { kumactl } from "../../text/kumactl";

  /** The status with which the API refuses to drain the last ready instance of a service. */
  const LAST_INSTANCE = 422;

  let { mesh, proxy }: { mesh: string; proxy: Schema<"ProxyDetails"> } = $props();
  const params = $derived({ path: { mesh, name: proxy.name } });
  const isOffered = $derived(session.may("write", "Dataplane") && proxy.ports.some(({ role }) => role === "Inbound"));
  let isAsking = $state(false);
  let reason = $state("");
  let error = $state.raw<ApiError>();

  function close() {
    isAsking = false;
    error = undefined;
  }

  function fail(thrown: unknown) {
    error = ApiError.from(thrown);
  }

  function drain(force: boolean) {
    const body = { reason, force };
    data(api.POST("/meshes/{mesh}/dataplanes/{name}/_drain", { params, body })).then(close, fail);
  }

  function undrain() {
    data(api.POST("/meshes/{mesh}/dataplanes/{name}/_undrain", { params, body: {} })).catch(fail);
  }

  function onsubmit(event: SubmitEvent) {
    event.preventDefault();
    drain(false);
  }
</script>

{#if isOffered && proxy.drain}
  <button onclick={undrain}>Undrain</button>
{:else if isOffered}
  <button onclick={() => (isAsking = true)}>Drain</button>
{/if}

{#if isAsking}
  <Dialog title="Drain {proxy.displayName}" onclose={close}>
    <form class="stack" {onsubmit}>
      <p>
        Other instances get its calls until you undrain it, also after a restart. Open connections stay open. This
        command also waits until they are closed:
      </p>
      <p><Command command={kumactl(["drain", "instance", proxy.name], { mesh, reason: reason || "REASON" })} /></p>
      <label class="stack tight">
        <strong>Reason</strong>
        <!-- svelte-ignore a11y_autofocus -->
        <input bind:value={reason} required maxlength="200" autofocus />
      </label>
      {#if error}<Failure {error} />{/if}
      <div class="row">
        {#if error?.status === LAST_INSTANCE}
          <button type="button" class="danger" onclick={() => drain(true)}>Drain anyway</button>
        {:else}
          <button class="primary">Drain</button>
        {/if}
        <button type="button" onclick={close}>Cancel</button>
      </div>
    </form>
  </Dialog>
{:else if error}
  <Dialog title="Undrain {proxy.displayName}" onclose={close}><Failure {error} /></Dialog>
{/if}
