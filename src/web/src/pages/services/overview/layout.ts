// Positions for the overview. They depend on which boxes and arrows there are, and not on their order.

import { Graph, layout, type Point } from "@dagrejs/dagre";
import type { Condensed } from "./condense";

export const BOX = { width: 164, height: 58 };
/** A wider graph does not fit in a common window. */
const MAX_WIDTH = 1150;
const MARGIN = 6;
const ARROWHEAD = 8;

/** From left to right, or from top to bottom if that fits better. */
export function arrange(condensed: Condensed) {
  const across = place(condensed, "LR");
  if (across.width <= MAX_WIDTH) return across;
  const down = place(condensed, "TB");
  return down.width < across.width ? down : across;
}

function place({ boxes, arrows }: Condensed, rankdir: "LR" | "TB") {
  const byId = (a: { id: string }, b: { id: string }) => a.id.localeCompare(b.id);
  const graph = new Graph();
  graph.setGraph({ rankdir, nodesep: 18, edgesep: 12, ranksep: rankdir === "LR" ? 76 : 56 });
  for (const { id } of boxes.toSorted(byId)) graph.setNode(id, { ...BOX });
  for (const { from, to } of arrows.toSorted(byId)) graph.setEdge(from, to, {});
  layout(graph);
  const center = (id: string): Point => graph.node(id);
  // Every second point of an edge is a free place in a rank of boxes.
  const routes = arrows.map((arrow) => {
    const points: Point[] = graph.edge(arrow.from, arrow.to).points ?? [];
    return {
      arrow,
      stops: [center(arrow.from), ...points.slice(1, -1).filter((_, index) => index % 2), center(arrow.to)],
    };
  });
  // The size that dagre gives leaves out the edges.
  const all = [...boxes.map(({ id }) => center(id)), ...routes.flatMap((it) => it.stops)];
  const [left, width] = extent(
    all.map((it) => it.x),
    BOX.width,
  );
  const [top, height] = extent(
    all.map((it) => it.y),
    BOX.height,
  );
  return {
    width,
    viewBox: `${left} ${top} ${width} ${height}`,
    boxes: boxes.map((box) => ({ box, at: center(box.id) })),
    arrows: routes.map(({ arrow, stops }) => ({ arrow, path: connect(stops, rankdir === "LR") })),
  };
}

/** The start and length of the range that has boxes of `size` at all `centers`. */
function extent(centers: number[], size: number): [number, number] {
  const start = Math.min(...centers) - size / 2 - MARGIN;
  return [start, Math.max(...centers) + size / 2 + MARGIN - start];
}

/** An SVG path that bends only between ranks, so that it passes behind no box. */
function connect(stops: Point[], across: boolean): string {
  const [along, aside] = across ? (["x", "y"] as const) : (["y", "x"] as const);
  const [depth, breadth] = across ? [BOX.width, BOX.height] : [BOX.height, BOX.width];
  const point = (a: number, b: number) => (across ? `${a},${b}` : `${b},${a}`);
  const segments = stops.map((from, index) => {
    const to = stops[index + 1];
    if (!to) return "";
    const direction = Math.sign(to[along] - from[along]);
    const [start, end] = [from[along] + (direction * depth) / 2, to[along] - (direction * depth) / 2];
    // Spreads the arrows over the side of a box, and keeps opposite ones apart.
    const spread = (Math.tanh((to[aside] - from[aside]) / (3 * breadth)) * breadth) / 3;
    const lane = direction < 0 ? 9 : 0;
    const out = from[aside] + (index ? 0 : lane + spread);
    const into = to[aside] + (stops[index + 2] ? 0 : lane - spread);
    const straight = end - direction * ARROWHEAD;
    const bend = (start + straight) / 2;
    const curve = [point(bend, out), point(bend, into), point(straight, into)].join(" ");
    return `${index ? "L" : "M"}${point(start, out)}C${curve}L${point(end, into)}`;
  });
  return segments.join("");
}
