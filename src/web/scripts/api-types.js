// Writes src/api/schema.d.ts from the OpenAPI document of the kuma-cp in $KUMA_PROGRAMS.

import { writeFile } from "node:fs/promises";
import openapiTS, { astToString } from "openapi-typescript";
import { startControlPlane } from "./control-plane.js";

const { api, kill } = await startControlPlane({ KUMA_STORE_TYPE: "memory" });
const document = await fetch(`${api}/openapi.json`)
  .then((response) => response.json())
  .finally(kill);
await writeFile("src/api/schema.d.ts", astToString(await openapiTS(document, { defaultNonNullable: false })));
