// The owners that this process declares. A client names one, so that a service's reminders come back to that service.
import { ownNamespace } from "./namespaces.js";

/** Other versions of this package read it too, so its form must stay. */
export interface Declared {
  readonly owner: string;
  /** Undefined stands for BELFRY_NAMESPACE, which a program may still load. */
  namespace: string | undefined;
}

// Next.js may give a route its own copy of this module.
const KEY = Symbol.for("belfry-sdk.owners");
const all = ((globalThis as { [KEY]?: Declared[] })[KEY] ??= []);

/** Notes an owner for the life of the process. Its web server may set reminders after the executor has stopped. */
export function noteOwner(declared: Declared): void {
  all.push(declared);
}

/** The owner that this process declares in a namespace, unless there are several. */
export function ownerIn(namespace: string): string | undefined {
  const here = all.filter((declared) => (declared.namespace ?? ownNamespace()) === namespace);
  const [owner, ...others] = new Set(here.map((declared) => declared.owner));
  return others.length === 0 ? owner : undefined;
}
