<!-- @component A link to a change, with its author and time. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import Time from "../../text/Time.svelte";
  import { changeLink, changeTitle } from "./history";

  let { entry }: { entry: Schema<"HistoryEntry"> } = $props();
</script>

<a href={changeLink(entry)}>{changeTitle(entry)}</a>
<span class="muted">{entry.author ? `by ${entry.author}, ` : ""}<Time at={entry.time} /></span>
