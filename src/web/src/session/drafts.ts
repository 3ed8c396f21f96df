// The unsaved edits of this tab. They belong to one user.

import { stored } from "./storage";

/** A JSON object with all drafts by name. */
export const drafts = stored("sessionStorage", "drafts");
const owner = stored("sessionStorage", "draftOwner");

/** Deletes the drafts of another user, and returns whether there was one. Those of an anonymous user pass to whoever signs in. */
export function claimDrafts(user: string): boolean {
  const isOther = ![user, ""].includes(owner.get());
  if (isOther) drafts.set("");
  owner.set(user);
  return isOther;
}
