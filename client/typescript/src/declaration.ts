// The schedules that an executor declares in each Hello. The leader decides which set is in force.
import { contract, encode, type Given } from "./codec.js";
import type * as api from "./contract.js";
import { InvalidArgument } from "./errors.js";
import { ownNamespace } from "./namespaces.js";
import { invalid } from "./refusal.js";
import { declaredOf, type NamedSchedule, payloadWarning } from "./settings.js";

export const REQUEST = contract.lookupType("belfry.v1.DeclareSchedulesRequest");
const SCHEDULE = contract.lookupType("belfry.v1.Schedule");

/** The declaration of each executor that has one. A FakeClient reads it here. */
export const declarations = new WeakMap<object, Declaration>();

/** A set of schedules as it was when it was declared. Later changes to the program's objects do not reach it. */
export class Declaration {
  /** The request without its name. */
  readonly #set: Buffer;

  /** Throws for each mistake that shows without a cluster. */
  constructor(
    private readonly owner: string, private readonly schedules: readonly NamedSchedule[], remove: readonly string[] = [],
  ) {
    if (!owner) throw invalid("owner", "is empty: give the name of the service");
    if (schedules.length === 0 && remove.length === 0) {
      throw invalid("schedules", "is empty: name all schedules of the owner in `remove`");
    }
    const twin = schedules.find(({ name }, place) => schedules.findIndex((other) => other.name === name) < place);
    if (twin) throw invalid(twin.name, "is in the set twice: give each schedule its own name");
    this.#set = encode(REQUEST, { schedules: schedules.map(checked), remove });
  }

  /** The bytes for Hello. Two encoded messages in a row read as one, with the fields of both. */
  encodedFor(namespace: string): Buffer {
    return Buffer.concat([encode(REQUEST, { name: `namespaces/${namespace}/owners/${this.owner}` }), this.#set]);
  }

  /** Warns of each payload that its handler cannot read. */
  async checkPayloads(warn: (text: string) => void): Promise<void> {
    for (const { name, settings } of this.schedules) {
      const warning = await payloadWarning(settings);
      if (warning) warn(`${name}: ${warning}`);
    }
  }
}

/** The namespace of the schedules of an executor that names these namespaces. */
export function namespaceAmong(named: readonly string[]): string {
  const [first = ownNamespace(), ...others] = new Set(named);
  if (others.length === 0) return first;
  if (named.includes(ownNamespace())) return ownNamespace();
  throw invalid("namespaces", `lacks "${ownNamespace()}": set BELFRY_NAMESPACE to the namespace of the declared schedules`);
}

/** Throws unless a schedule has a timing and a target. */
export function checkComplete({ timing, after, target }: Given<api.Schedule>, { byHand = false } = {}): void {
  if (!byHand && !timing?.include?.length && !after?.length) throw invalid("schedule.timing.include", "needs a rule");
  if (!target) throw invalid("schedule.target", "is required");
}

/** The message of a schedule. An error names the schedule. */
function checked(named: NamedSchedule): Given<api.DeclaredSchedule> {
  try {
    const declared = declaredOf(named);
    encode(SCHEDULE, { ...declared.schedule });
    checkComplete({ ...declared.schedule }, { byHand: declared.byHand ?? false });
    return declared;
  } catch (error) {
    if (!(error instanceof InvalidArgument) || error.fields[0]?.field === named.name) throw error;
    throw Object.assign(new InvalidArgument(`${named.name}: ${error.message}`), { fields: error.fields });
  }
}
