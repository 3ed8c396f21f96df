// The narrowest MeshTrafficPermission for a call: one identity, on one port of one service in one zone, and one request if that is given.

import type { Schema } from "../api/client";
import type { Write } from "../preview/write";
import { config } from "../session/config";
import { session } from "../session/session.svelte";

export const PERMISSION = "MeshTrafficPermission";

/** A name is also the value of a label, which has 63 characters. The rest is for the suffix. */
const NAME_LENGTH = 54;

export function permission(
  caller: Schema<"Neighbor">,
  service: string,
  missing: Schema<"MissingPermission">,
  { method, path }: { method: string; path: string },
): Write {
  const exact = (value?: string | null) => (value ? { type: "Exact", value } : undefined);
  const spec = {
    targetRef: { kind: "Dataplane", labels: missing.labels, sectionName: missing.sectionName },
    rules: [
      {
        default: {
          allow: [
            {
              spiffeID: exact(caller.spiffeId),
              sni: exact(missing.sni),
              method: method.toUpperCase() || undefined,
              path: exact(path.split("?")[0]),
            },
          ],
        },
      },
    ],
  };
  const words = [caller.name, "to", service].map((name) => name.split(/[.@:]/)[0]).join("-");
  // The same names can occur with other zones, namespaces and ports.
  const hash = [...JSON.stringify(spec)].reduce((sum, char) => (sum * 31 + char.charCodeAt(0)) % 0xfffffd, 0);
  const name = `${words
    .toLowerCase()
    .replace(/[^a-z\d]+/g, "-")
    .slice(0, NAME_LENGTH)}-${hash.toString(16)}`;
  const key = { type: PERMISSION, mesh: session.mesh, name };
  const labels = config.federated ? { "kuma.io/origin": "zone" } : undefined;
  return { verb: "apply", create: true, ...key, document: { ...key, labels, spec } };
}
