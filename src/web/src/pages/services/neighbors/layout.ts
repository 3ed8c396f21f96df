// Positions for the graph of a service. They depend only on the number of neighbors, never on the traffic.

import { Graph, layout, type Point } from "@dagrejs/dagre";

export const NODE = { width: 156, height: 44 };
export const LABEL = { width: 180, height: 40 };

export interface Place {
  node: Point;
  label: Point;
  /** An SVG path from the caller to the server. */
  path: string;
}

export function arrange(callers: number, callees: number) {
  const graph = new Graph();
  graph.setGraph({
    rankdir: "LR",
    nodesep: 12,
    edgesep: 12,
    ranksep: callers && callees ? 70 : 160,
    marginx: 4,
    marginy: 4,
  });
  graph.setNode("center", { ...NODE });
  const ids = Array.from({ length: callers + callees }, (_, index) => `n${index}`);
  ids.forEach((id, index) => {
    graph.setNode(id, { ...NODE });
    graph.setEdge(index < callers ? { v: id, w: "center" } : { v: "center", w: id }, { ...LABEL, labelpos: "c" });
  });
  layout(graph);
  const center: Point = graph.node("center");
  const column = (ids: string[]) =>
    ids
      .map((id): Point => graph.node(id))
      .sort((a, b) => a.y - b.y)
      .map((node) => connect(node, center));
  const { width = 0, height = 0 } = graph.graph();
  return { width, height, center, callers: column(ids.slice(0, callers)), callees: column(ids.slice(callers)) };
}

/** Straight through the label, which is next to the neighbor, and curved from there to the center. */
function connect(node: Point, center: Point): Place {
  const inward = Math.sign(center.x - node.x);
  const [outer, inner] = [node.x + (inward * NODE.width) / 2, center.x - (inward * NODE.width) / 2];
  const label = { x: outer + inward * (18 + LABEL.width / 2), y: node.y };
  const [start, end] = [label.x + (inward * LABEL.width) / 2, inner - inward * 10];
  const bend = (start + end) / 2;
  const points = [
    ...[outer, start, bend].map((x) => `${x},${node.y}`),
    ...[bend, end, inner].map((x) => `${x},${center.y}`),
  ];
  const [a, b, c, d, e, f] = inward > 0 ? points : points.reverse();
  return { node, label, path: `M${a}L${b}C${c} ${d} ${e}L${f}` };
}
