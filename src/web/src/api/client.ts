// Requests to the REST API, with the token of the user, and their errors.

import createClient from "openapi-fetch";
import { config } from "../session/config";
import { credentials, storeToken } from "../session/credentials.svelte";
import type { components, paths } from "./schema";

const baseUrl = new URL(`${config.apiUrl}/`, document.baseURI).href.slice(0, -1);

/** Longer than the default `apiServer.writeTimeout`. After it, a request fails and can be retried. */
export const TIMEOUT_MS = 35_000;

/** A type of the OpenAPI document. */
export type Schema<Name extends keyof components["schemas"]> = components["schemas"][Name];

export class ApiError extends Error {
  readonly title: string;
  readonly causes: Schema<"Cause">[];

  /** `status` is 0 if there was no answer. */
  constructor(
    readonly status: number,
    body: unknown,
  ) {
    const fields: Partial<Schema<"ErrorBody">> = typeof body === "object" && body ? body : {};
    super(fields.detail ?? `The server answered with status ${status}.`);
    this.title = fields.title ?? "The request failed";
    this.causes = fields.causes ?? [];
  }

  static from(thrown: unknown): ApiError {
    if (thrown instanceof ApiError) return thrown;
    return new ApiError(0, { detail: thrown instanceof Error ? thrown.message : String(thrown) });
  }

  /** Whether the same request may succeed later. */
  get temporary(): boolean {
    return [0, 408, 429].includes(this.status) || (this.status >= 500 && this.status !== 501);
  }

  get denied(): boolean {
    return this.status === 401 || this.status === 403;
  }
}

/** The client for the routes of single sign-on, which would refuse an expired token. */
export const anonymousApi = createClient<paths, "application/json">({
  baseUrl,
  fetch: (request) => fetch(request, { signal: AbortSignal.timeout(TIMEOUT_MS) }),
});

/** All requests share one renewal, because a provider may accept each refresh token only once. */
let renewal: Promise<void> | undefined;

/** After a failure, the previous token is used until the control plane refuses it. */
async function renewToken(refreshToken: string) {
  const body = { type: "refreshToken", refreshToken } as const;
  const result = await data(anonymousApi.POST("/oidc/token", { body })).catch(ApiError.from);
  if (refreshToken !== credentials.refreshToken.get()) return;
  if (result.status === "granted") storeToken(result.tokens.idToken, result.tokens);
  else if (result.status === 401) credentials.refreshToken.set("");
}

async function getToken(): Promise<string> {
  const refreshToken = credentials.refreshToken.get();
  if (refreshToken && Date.now() >= Number(credentials.renewAt.get()))
    await (renewal ??= renewToken(refreshToken).finally(() => (renewal = undefined)));
  return credentials.token.get();
}

async function fetchAsUser(request: Request): Promise<Response> {
  const token = request.headers.has("authorization") ? "" : await getToken();
  if (token) request.headers.set("authorization", `Bearer ${token}`);
  const response = await fetch(request).catch((thrown) => Promise.reject(ApiError.from(thrown)));
  if (response.status === 401 && token && token === credentials.token.get()) credentials.rejected = true;
  return response;
}

/** The typed client. Pass its result to `data`. */
export const api = createClient<paths, "application/json">({ baseUrl, fetch: fetchAsUser });

/** The body of a successful answer. Throws `ApiError`. */
export async function data<Body>(call: Promise<{ data?: Body; error?: unknown; response: Response }>): Promise<Body> {
  const { data, error, response } = await call;
  if (!response.ok) throw new ApiError(response.status, error);
  return data as Body;
}

/** A successful answer, for streams and for paths that depend on a kind. Encode each segment. Throws `ApiError`. */
export async function send(path: string, init?: RequestInit): Promise<Response> {
  const response = await fetchAsUser(new Request(baseUrl + path, init));
  if (!response.ok) throw new ApiError(response.status, await response.json().catch(() => undefined));
  return response;
}

/** The body of `send`. */
export async function json<Body>(path: string, init?: RequestInit): Promise<Body> {
  return (await send(path, init)).json();
}
