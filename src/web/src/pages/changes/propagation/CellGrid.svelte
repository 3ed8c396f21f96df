<!-- @component One cell for each proxy. All cells of a state are one path, so 10,000 need only a few elements. -->
<script lang="ts">
  import { STATES, type Cell, type CellState } from "./cells";

  interface Props {
    label: string;
    cells: Cell[];
    /** The distance between cells, in pixels. */
    pitch: number;
    selected?: Cell;
    onselect: (cell: Cell) => void;
  }
  let { label, cells, pitch, selected, onselect }: Props = $props();
  let width = $state(0);
  let hovered = $state<Cell>();
  const columns = $derived(Math.max(1, Math.floor(width / pitch)));
  const large = $derived(pitch > 20);
  const inset = $derived(large ? 4 : pitch / 8);
  const index = $derived(selected ? cells.indexOf(selected) : -1);
  const describe = (cell?: Cell) => cell && `${cell.name}: ${STATES[cell.state].label}`;
  const moveTo = (at: number, offset: number) =>
    `M${(at % columns) * pitch + offset} ${Math.floor(at / columns) * pitch + offset}`;

  function square(margin: number): string {
    const side = pitch - 2 * margin - (large ? 8 : 0);
    return large
      ? `m4 0h${side}q4 0 4 4v${side}q0 4-4 4h-${side}q-4 0-4-4v-${side}q0-4 4-4z`
      : `h${side}v${side}h-${side}z`;
  }

  const layers = $derived.by(() => {
    const byState = new Map<CellState, { boxes: string; marks: string }>();
    const box = square(inset);
    cells.forEach(({ state }, at) => {
      const layer = byState.get(state) ?? { boxes: "", marks: "" };
      layer.boxes += moveTo(at, inset) + box;
      if (large) layer.marks += moveTo(at, pitch / 2) + STATES[state].mark;
      byState.set(state, layer);
    });
    return byState;
  });

  function cellAt({ offsetX, offsetY }: MouseEvent): Cell | undefined {
    const column = Math.floor(offsetX / pitch);
    return column < columns ? cells[Math.floor(offsetY / pitch) * columns + column] : undefined;
  }

  function select(cell?: Cell) {
    if (cell) onselect(cell);
  }

  function onkeydown(event: KeyboardEvent) {
    const step = {
      ArrowLeft: -1,
      ArrowRight: 1,
      ArrowUp: -columns,
      ArrowDown: columns,
      Home: -Infinity,
      End: Infinity,
    }[event.key];
    if (!step || event.altKey || event.metaKey) return;
    event.preventDefault();
    select(cells[Math.max(0, Math.min(index + step, cells.length - 1))]);
  }
</script>

<div>
  <div class="caption">
    <h3>{label}</h3>
    <span class="muted">{describe(hovered)}</span>
  </div>
  <div
    role="slider"
    tabindex="0"
    aria-label={label}
    aria-valuemin={0}
    aria-valuemax={cells.length}
    aria-valuenow={index + 1}
    aria-valuetext={describe(cells[index]) ?? "No proxy is selected"}
    style:cursor={hovered && "pointer"}
    bind:clientWidth={width}
    {onkeydown}
    onclick={(event) => select(cellAt(event))}
    onpointermove={(event) => (hovered = cellAt(event))}
    onpointerleave={() => (hovered = undefined)}
  >
    {#if width}
      <svg width="100%" height={Math.ceil(cells.length / columns) * pitch} aria-hidden="true">
        {#each layers as [state, { boxes, marks }] (state)}
          <g data-tone={STATES[state].tone} class={[state, { hollow: STATES[state].hollow }]}>
            <path class="boxes" d={boxes} />
            <path class="marks" d={marks} />
          </g>
        {/each}
        {#if index >= 0}<path class="selection" d={moveTo(index, 1) + square(1)} />{/if}
      </svg>
    {/if}
  </div>
</div>

<style>
  .caption {
    display: flex;
    gap: 16px;
    margin-bottom: 4px;
    overflow: hidden;
    white-space: nowrap;
  }
  h3 {
    font-weight: 500;
  }
  svg {
    display: block;
    fill: none;
    pointer-events: none;
  }
  .boxes {
    fill: var(--tone);
  }
  .marks {
    stroke: var(--surface);
    stroke-width: 2;
    stroke-linecap: round;
    stroke-linejoin: round;
  }
  .pending .boxes {
    fill: var(--border-strong);
  }
  .pending .marks,
  .selection {
    stroke: var(--text);
    stroke-width: 2;
  }
  .hollow .boxes {
    fill: var(--tone-soft);
  }
  .hollow path {
    stroke: var(--tone);
  }
</style>
