// What all pages share: the user and their permissions, the kinds, and the selected mesh.

import { untrack } from "svelte";
import { on } from "svelte/events";
import { anonymousApi, api, data, type Schema } from "../api/client";
import { live } from "../api/live.svelte";
import { query, type Query } from "../api/query.svelte";
import { mayLeave, route } from "../routing/route.svelte";
import { config } from "./config";
import { credentials, storeToken } from "./credentials.svelte";
import { claimDrafts, drafts } from "./drafts";
import { sso } from "./sso.svelte";
import { stored } from "./storage";

/** The largest page of the API. Further meshes are reached by their address or through the search. */
const MAX_MESHES = 1000;

const lastMesh = stored("sessionStorage", "mesh");

async function loadCatalog(access: Schema<"UserAccess">, signal: AbortSignal) {
  if (!access.read.length) return { access, kinds: [], meshes: [] };
  const [kinds, meshes] = await Promise.all([
    data(api.GET("/_resources", { signal })),
    access.read.includes("Mesh")
      ? data(api.GET("/meshes", { params: { query: { size: MAX_MESHES } }, signal }))
      : { items: [] },
  ]);
  return { access, kinds: kinds.resources, meshes: meshes.items.map((mesh) => mesh.name) };
}

class Session {
  #query = $state.raw<Query<Awaited<ReturnType<typeof loadCatalog>>>>();
  /** Known before the query has data, so that the live stream opens before the queries of a page start. */
  #mayRead = $state(false);

  readonly mode = config.mode;
  readonly kubernetes = config.environment === "kubernetes";
  /** Whether the dialog for signing in is open. */
  signingIn = $state(false);
  /** Whether the sign-in page replaces all others. */
  lockedOut = $derived(credentials.rejected || this.#query?.data?.access.read.length === 0);
  kinds = $derived(this.#query?.data?.kinds ?? []);
  meshes = $derived(this.#query?.data?.meshes ?? []);
  /** The mesh in the address, or else the last one that was in it. */
  mesh = $derived(
    route.param("mesh") ||
      route.get("mesh") ||
      ([lastMesh.get(), "default", ...this.meshes].find((name) => this.meshes.includes(name)) ?? "default"),
  );

  /** Called by the root component, which shows no page until the returned query has data. */
  start() {
    this.signingIn = Boolean(sso.error);
    $effect(() => {
      if (!this.#mayRead || credentials.rejected) return live.disconnect();
      void untrack(live.connect);
      return on(document, "visibilitychange", live.connect);
    });
    $effect(() => {
      if (live.error?.status === 403) this.refresh();
    });
    $effect(() => {
      if (this.meshes.includes(this.mesh)) lastMesh.set(this.mesh);
    });
    return (this.#query = query(this.#load, { kinds: ["Mesh", "AccessRole", "AccessRoleBinding"] }));
  }

  #load = async (signal: AbortSignal) => {
    const access = await data(api.GET("/_access", { signal }));
    if (access.authentication !== "anonymous") claimDrafts(access.name);
    this.#mayRead = access.read.length > 0;
    return loadCatalog(access, signal);
  };

  /** Asks again what the user may do. */
  refresh() {
    this.#query?.refresh();
  }

  /** Who the user is, and what they may do. */
  get access(): Schema<"UserAccess"> {
    if (!this.#query?.data) throw new Error("the session is not loaded");
    return this.#query.data.access;
  }

  kind(name: string): Schema<"ResourceType"> | undefined {
    return this.kinds.find((kind) => kind.name === name);
  }

  /** "preview" is the permission to write, even if the kind is read-only here, as it is on Kubernetes. */
  may(verb: "read" | "write" | "preview", kind: string): boolean {
    return this.access[verb].includes(kind);
  }

  /** Keeps the current page and its state, unless the user is another. Throws `ApiError` if the token is not valid. */
  async signIn(token: string) {
    const { name } = await data(api.GET("/_access", { headers: { authorization: `Bearer ${token}` } }));
    storeToken(token);
    // An open editor still has the draft of the previous user.
    if (claimDrafts(name)) return location.reload();
    sso.error = undefined;
    credentials.rejected = false;
    this.signingIn = false;
    this.#mayRead = false;
    this.refresh();
  }

  /** Reloads the page, so that nothing remains of what the user could see. */
  async signOut() {
    if (!mayLeave()) return;
    const refreshToken = credentials.refreshToken.get();
    storeToken("");
    drafts.set("");
    claimDrafts("");
    // Not every provider can revoke tokens. The only copy is deleted in any case.
    if (refreshToken) await anonymousApi.POST("/oidc/revoke", { body: { refreshToken } }).catch(() => {});
    location.reload();
  }
}

export const session = new Session();
