// The namespace of a process, and the warning for an executor that works outside it.
import { variable } from "./nodes.js";

export const ownNamespace = () => variable("BELFRY_NAMESPACE") ?? "default";

/** The own namespace if any client of this process has it, and otherwise that of the first client. */
let ofClients: string | undefined;

export function noteClient(namespace: string): void {
  if (ofClients === undefined || namespace === ownNamespace()) ofClients = namespace;
}

/** The warning for an executor that takes the runs of this namespace without naming it, if that looks like a mistake. */
export function warningAbout(namespace: string): string | undefined {
  const expected = ofClients ?? ownNamespace();
  if (namespace === expected) return undefined;
  const taken = `this executor runs the work of another namespace, "${namespace}"`;
  if (expected === ownNamespace()) return `${taken}: set ownNamespace to take only the runs of "${expected}"`;
  return `${taken}: to follow your client, set namespaces: ["${expected}"] and not ownNamespace, which reads BELFRY_NAMESPACE`;
}
