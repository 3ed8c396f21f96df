// The three-way merge of a draft with a version that somebody else has saved.

import { isFields, type Path } from "./field-path";
import { toJson } from "./yaml-text";

/** A change of the other author that the draft lacks. `undefined` is a removed field. */
export interface IncomingChange {
  path: Path;
  mine: unknown;
  theirs: unknown;
  /** Both authors changed the field, so the user must choose. */
  conflict: boolean;
}

const same = (a: unknown, b: unknown) => toJson(a) === toJson(b);

export function incomingChanges(base: unknown, mine: unknown, theirs: unknown, path: Path = []): IncomingChange[] {
  if (same(base, theirs) || same(mine, theirs)) return [];
  const old = base ?? {};
  if (isFields(old) && isFields(mine) && isFields(theirs)) {
    return Object.keys({ ...old, ...theirs }).flatMap((key) =>
      incomingChanges(old[key], mine[key], theirs[key], [...path, key]),
    );
  }
  if (
    Array.isArray(base) &&
    Array.isArray(mine) &&
    Array.isArray(theirs) &&
    keepsPositions(base, mine) &&
    keepsPositions(base, theirs)
  ) {
    const appended = theirs.slice(base.length).filter((item) => !mine.some((own) => same(own, item)));
    return [
      ...base.flatMap((item, index) => incomingChanges(item, mine[index], theirs[index], [...path, index])),
      ...appended.map((item, index) => ({
        path: [...path, mine.length + index],
        mine: undefined,
        theirs: item,
        conflict: false,
      })),
    ];
  }
  return [{ path, mine, theirs, conflict: !same(base, mine) }];
}

/** Items have no names. They are paired by position only if one was edited or some were appended, so that none can have moved. */
function keepsPositions(base: unknown[], edited: unknown[]): boolean {
  const changed = base.filter((item, index) => !same(item, edited[index])).length;
  return changed <= (edited.length === base.length ? 1 : 0);
}
