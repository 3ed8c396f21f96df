// The most urgent fact about the credentials and the trust of a mesh.

import type { Schema } from "../../api/client";
import type { Verdict } from "../../design/tone";
import { capitalize, count, duration } from "../../text/format";

export function identityVerdict(report: Schema<"IdentityReport">, now: number): Verdict {
  const [first] = report.credentials;
  const distance = (time: string) => duration(Date.parse(time) - now);
  const fault = report.faults.find(({ warning }) => !warning);
  if (first?.state === "Expired") {
    return {
      tone: "bad",
      title: `A ${first.credential} expired ${distance(first.expires)} ago.`,
      detail: `${capitalize(first.remedy)}.`,
    };
  }
  if (first?.state === "NotYetValid") {
    return { tone: "bad", title: `A ${first.credential} is not valid yet.`, detail: "Check the clocks." };
  }
  const hasFault = (reason: string) => report.faults.some(({ first }) => first.reason === reason);
  if (hasFault("CaAboutToExpire")) {
    return { tone: "bad", title: "A CA from Vault is about to expire.", detail: "The causes are below." };
  }
  if (fault) {
    const title =
      fault.first.reason === "MissingTrust" ? "Some zones do not trust each other." : "Some identities do not work.";
    return { tone: "bad", title, detail: "Calls that depend on them can fail. The causes are below." };
  }
  if (first?.state === "Expiring") {
    return {
      tone: "warn",
      title: `A ${first.credential} expires in ${distance(first.expires)}.`,
      detail: `${capitalize(first.remedy)}.`,
    };
  }
  if (hasFault("CaRenewalFailed")) {
    return { tone: "warn", title: "Vault cannot renew a CA.", detail: "Calls work until the current CA expires." };
  }
  if (report.withoutIdentity) {
    return {
      tone: "warn",
      title: `${count(report.withoutIdentity, "proxy has", "proxies have")} no identity.`,
      detail:
        "Without one, calls are not encrypted and permissions do not apply. Select all proxies with a MeshIdentity.",
    };
  }
  if (report.unknown.length) {
    return {
      tone: "warn",
      title: "Some credentials could not be checked.",
      detail: "None of the others expires soon.",
    };
  }
  if (report.rotatingControlPlaneCa) {
    return {
      tone: "warn",
      title: "The rotation of the control plane CA is not finished.",
      detail: "If it was interrupted, resume it with `kumactl rotate control-plane-ca`.",
    };
  }
  if (report.trustDomains.some(({ stage }) => stage)) {
    return {
      tone: "info",
      title: "A new CA is being rolled out.",
      detail: "Each step waits until the proxies have acknowledged it.",
    };
  }
  if (!report.proxies)
    return { tone: "neutral", title: "This mesh has no proxies.", detail: "No credential expires soon." };
  return {
    tone: "ok",
    title: "Nothing needs renewal, and every proxy has an identity.",
    detail: "Workload certificates are renewed automatically. User tokens and offline proxies are not checked.",
  };
}
