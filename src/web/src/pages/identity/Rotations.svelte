<!-- @component How to replace the CAs. The commands show the progress, and resume an interrupted rotation. -->
<script lang="ts">
  import Card from "../../components/Card.svelte";
  import { config } from "../../session/config";
  import { session } from "../../session/session.svelte";
  import Command from "../../text/Command.svelte";
  import { shellWord } from "../../text/format";
</script>

<Card title="Replace a generated CA without interrupting traffic">
  <div class="columns">
    <div class="stack tight">
      <p class="muted">The CA of workload certificates{config.federated ? ", on the global control plane" : ""}:</p>
      <Command command="kumactl rotate mesh-ca --mesh {shellWord(session.mesh)}" />
    </div>
    {#if ["raft", "postgres"].includes(config.storeType)}<div class="stack tight">
        <p class="muted">The CA with which clients verify this control plane:</p>
        <Command command="kumactl rotate control-plane-ca" />
      </div>{/if}
  </div>
</Card>
