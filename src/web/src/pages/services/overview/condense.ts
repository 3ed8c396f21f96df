// Reduces a topology of any size to a graph that fits on a screen.

import { SEVERITY } from "../../../traffic/rates";
import { byImportance, combine, type Measured, type Member, type Topology } from "./topology";

/** `singles` are the boxes of one member. The other boxes are for groups. */
const LIMITS = { boxes: 15, singles: 11, arrows: 24 };
const OTHERS = "others";

export interface Box extends Measured {
  members: Member[];
  /** Empty for the box that has all remaining groups. */
  group: string;
}

export interface Arrow extends Measured {
  from: string;
  to: string;
}

export interface Condensed {
  boxes: Box[];
  arrows: Arrow[];
  omittedArrows: number;
}

export function condense(topology: Topology): Condensed {
  const all = [...new Set([...topology.members, ...topology.flows.flatMap(({ from, to }) => [from, to])])];
  const singles = all.length <= LIMITS.boxes ? new Set(all) : chooseSingles(topology);
  const own = new Set(topology.members.map((it) => it.group));
  const groups = [
    ...Map.groupBy(
      all.filter((it) => !singles.has(it)),
      (it) => it.group,
    ),
  ]
    .map(([group, members]) => box(`group ${group}`, group, members))
    .sort((a, b) => Number(own.has(b.group)) - Number(own.has(a.group)) || byImportance(a, b));
  const room = LIMITS.boxes - singles.size;
  if (groups.length > room)
    groups.push(
      box(
        OTHERS,
        "",
        groups.splice(room - 1).flatMap((it) => it.members),
      ),
    );
  const boxes = [...[...singles].map((it) => box(it.id, it.group, [it])), ...groups];

  const boxOf = new Map(boxes.flatMap(({ id, members }) => members.map((member) => [member, id] as const)));
  const between = [...Map.groupBy(topology.flows, (flow) => boxOf.get(flow.from) ?? "")].flatMap(([from, outgoing]) =>
    [...Map.groupBy(outgoing, (flow) => boxOf.get(flow.to) ?? "")]
      .filter(([to]) => to !== from)
      .map(([to, flows]): Arrow => ({ id: `${from} ${to}`, from, to, ...combine(flows) })),
  );
  const arrows = chooseArrows(between.sort(byImportance), boxes);
  return { boxes, arrows, omittedArrows: between.length - arrows.length };
}

function box(id: string, group: string, members: Member[]): Box {
  return { id, group, members, ...combine(members) };
}

/** Failing services and their callers. Where groups would say nothing, also the ends of the busiest calls. */
function chooseSingles({ members, flows }: Topology): Set<Member> {
  const failing = Map.groupBy(
    flows.filter((it) => it.severity),
    (it) => it.to,
  );
  const few = members.length <= LIMITS.singles;
  const detailed =
    few || new Set(members.filter((it) => it.id.startsWith("kri_msvc_")).map((it) => it.group)).size <= 1;
  const selected = new Set(members);
  // In a large outage, the services at the end of the chains must not be left out.
  const dependent = new Set(flows.filter((it) => it.severity === SEVERITY.error).map((it) => it.from));
  const candidates = new Set([
    ...members.filter((it) => it.severity === SEVERITY.error && !dependent.has(it)),
    ...(few ? members : members.filter((it) => it.severity)),
    ...failing.keys(),
    // When many callers fail, none of them is special.
    ...[...failing.values()].flatMap((incoming) => (incoming.length <= 2 ? incoming.map((it) => it.from) : [])),
    ...(detailed ? flows.flatMap(({ from, to }) => [to, from]).filter((it) => few || selected.has(it)) : []),
  ]);
  return new Set([...candidates].slice(0, LIMITS.singles));
}

/** Failing calls, calls between single members, and the main arrow of each box. Others only while there are few. */
function chooseArrows(sorted: Arrow[], boxes: Box[]): Arrow[] {
  const singles = new Set(boxes.filter((it) => it.members.length === 1).map((it) => it.id));
  const direct = sorted.filter(({ from, to }) => singles.has(from) && singles.has(to));
  const failing = [...direct, ...sorted].filter((it) => it.severity);
  const named = sorted.filter(({ from, to }) => from !== OTHERS && to !== OTHERS);
  const preferred = [...failing, ...direct, ...named, ...sorted];
  const main = boxes.flatMap(({ id }) => preferred.find(({ from, to }) => from === id || to === id) ?? []);
  const needed = new Set([...direct.filter((it) => it.severity), ...main, ...failing, ...direct]);
  return [...new Set([...needed, ...preferred])].slice(0, Math.min(Math.max(needed.size, LIMITS.boxes), LIMITS.arrows));
}
