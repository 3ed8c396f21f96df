// The three-way merge of a draft with a version that somebody else has saved.

import { fieldsOf, isFields, type Path } from "./field-path";
import { toJson } from "./yaml-text";

/** A change of the other author that the draft lacks. `undefined` is a removed field. */
export interface IncomingChange {
  path: Path;
  mine: unknown;
  theirs: unknown;
  /** Both authors changed the field, so the user must choose. */
  conflict: boolean;
}

/** The fields that say what an item of a list is about. */
const SUBJECT_FIELDS = "targetRef matches spiffeID kind type name labels hostname hostnames address port".split(" ");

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
      ...base.flatMap((item, index) => mergeItem(item, mine[index], theirs[index], [...path, index])),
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

/** An edit must not move to an item that is now about something else, such as another service. */
function mergeItem(base: unknown, mine: unknown, theirs: unknown, path: Path): IncomingChange[] {
  const subjectOf = (item: unknown) => SUBJECT_FIELDS.map((name) => fieldsOf(item)[name]);
  const keepsSubject = [mine, theirs].every((item) => same(subjectOf(base), subjectOf(item)));
  const isOneSided = same(base, mine) || same(base, theirs) || same(mine, theirs);
  return keepsSubject || isOneSided
    ? incomingChanges(base, mine, theirs, path)
    : [{ path, mine, theirs, conflict: true }];
}

/** Items have no names. They are paired by position only if one was edited or some were appended, so that none can have moved. */
function keepsPositions(base: unknown[], edited: unknown[]): boolean {
  const changed = base.filter((item, index) => !same(item, edited[index])).length;
  return changed <= (edited.length === base.length ? 1 : 0);
}
