// A client for unit tests. It is the real client, with a memory in place of the cluster.
import { randomUUID } from "node:crypto";
import { valueAt, withValue } from "./aliases.js";
import type { BatchCall } from "./batches.js";
import type { BatchResult, Transport } from "./calls.js";
import { Client } from "./client.js";
import { contract, decode, encode, type Given } from "./codec.js";
import type * as api from "./contract.js";
import { checkComplete, declarations, REQUEST } from "./declaration.js";
import { BelfryError, NotFound } from "./errors.js";
import type { Executor } from "./executor.js";
import { invalid } from "./refusal.js";

/**
 * Keeps schedules and triggers in memory, and takes the options of a Client. Nothing runs: a triggered run stays DUE.
 *
 * It checks the names and types of settings, and that a schedule has a timing and a target. It has no defaults, items or
 * chains, and reads no cron expression. Its `declare` deletes schedules instead of retiring them, keeps no edits, and lists
 * no changes. Calls and filters that need a node throw.
 */
export class FakeClient extends Client {
  protected static override transport(): Transport {
    return new Memory();
  }

  /** Stores the schedules that an executor declares, in this client's namespace, as a cluster does when it connects. */
  async declareFor(executor: Executor): Promise<void> {
    const declaration = declarations.get(executor);
    if (!declaration) throw invalid("executor", "declares no schedules: call its `declare` first");
    const request = decode(REQUEST, declaration.encodedFor(this.namespace)) as api.DeclareSchedulesRequest;
    // The memory ignores a set without a version, and answers with the version in force.
    const { version } = await this.call("DeclareSchedules", request);
    await this.call("DeclareSchedules", { ...request, version: version + 1 });
  }

  /** The JSON payload of a schedule or a reminder. */
  async payloadOf(name: string): Promise<unknown> {
    const bytes = (await this.findSchedule(name))?.target?.handler?.payload;
    return bytes?.length ? JSON.parse(Buffer.from(bytes).toString()) : undefined;
  }

  override wait(run: string): Promise<never> {
    return Promise.reject(needsNode(`waiting for ${run}`));
  }
}

type Answers = { [Name in keyof api.Calls]?: (request: api.Calls[Name][0]) => api.Calls[Name][1] };

class Memory implements Transport {
  readonly #schedules = new Map<string, api.Schedule>();
  /** By request id, oldest first. */
  readonly #runs = new Map<string, api.Run>();
  readonly #owners = new Map<string, { version: number; ids: string[] }>();

  readonly #answers: Answers = {
    DeclareSchedules: (request) => this.#declare(request),
    UpdateSchedule: (request) => this.#update(request),
    TriggerSchedule: (request) => this.#trigger(request),
    GetSchedule: ({ name }) => this.#get(name),
    GetRun: ({ name }) => [...this.#runs.values()].find((run) => run.name === name) ?? missing(name, "RUN_NOT_FOUND"),
    DeleteSchedule: ({ name, allowMissing }) => {
      if (!allowMissing) this.#get(name);
      this.#schedules.delete(name);
      return {};
    },
    PauseSchedule: ({ name, reason }) => this.#store(this.#get(name), [...this.#holdsBut(name, reason), { reason }]),
    ResumeSchedule: ({ name, reason }) => this.#store(this.#get(name), reason ? this.#holdsBut(name, reason) : []),
    ListSchedules: ({ filter }) => {
      if (filter) throw needsNode("a filter");
      const schedules = [...this.#schedules.keys()].sort().map((name) => this.#get(name));
      return complete("ListSchedulesResponse", { schedules }) as api.ListSchedulesResponse;
    },
    ListRuns: ({ parent, states, filter, selector, fromTime, toTime }) => {
      if (states.length > 0 || filter || selector || fromTime || toTime) throw needsNode("a filter");
      const runs = [...this.#runs.values()].filter(({ name }) => parent.endsWith("/-") || name.startsWith(`${parent}/`));
      return complete("ListRunsResponse", { runs: runs.reverse() }) as api.ListRunsResponse;
    },
  };

  call(name: string, request: { validateOnly?: boolean; requestId?: string | undefined }): Promise<unknown> {
    return Promise.try(() => {
      const answer = this.#answers[name as keyof api.Calls];
      if (!answer) throw needsNode(name);
      if (request.validateOnly) throw needsNode("a dry run");
      return answer(complete(`${name}Request`, request) as never);
    });
  }

  batch(name: BatchCall, requests: object[]): Promise<BatchResult[]> {
    return Promise.all(requests.map(async (request) => {
      try {
        if (name === "BatchUpdateSchedules") return (await this.call("UpdateSchedule", request)) as api.Schedule;
        await this.call("DeleteSchedule", request);
        return undefined;
      } catch (error) {
        if (error instanceof BelfryError) return error;
        throw error;
      }
    }));
  }

  watch(): never {
    throw needsNode("a watch");
  }

  close(): void {
    // There is no connection.
  }

  #declare({ name, version, schedules, remove }: api.DeclareSchedulesRequest): api.Declaration {
    const owner = this.#owners.get(name) ?? { version: 0, ids: [] };
    if (version <= owner.version) return { applied: false, version: owner.version, schedules: [], warnings: [] };
    if (schedules.length === 0 && (remove.length === 0 || owner.ids.some((id) => !remove.includes(id)))) {
      throw invalid("schedules", "is empty: name all schedules of the owner in `remove`");
    }
    const prefix = name.replace(/owners\/[^/]*$/, "schedules/");
    const declared = schedules.map(({ scheduleId, schedule, formerly, byHand }) => {
      checkComplete({ ...schedule }, { byHand });
      const former = this.#schedules.get(prefix + scheduleId) ?? this.#schedules.get(prefix + formerly);
      return { ...schedule, name: prefix + scheduleId, uid: former?.uid ?? randomUUID(), status: former?.status };
    });
    for (const id of [...owner.ids, ...schedules.map(({ formerly }) => formerly)]) this.#schedules.delete(prefix + id);
    for (const schedule of declared) this.#store(schedule);
    this.#owners.set(name, { version, ids: schedules.map(({ scheduleId }) => scheduleId) });
    return { applied: true, version, schedules: [], warnings: [] };
  }

  #update({ schedule, updateMask }: api.UpdateScheduleRequest): api.Schedule {
    const name = schedule?.name ?? "";
    let merged: Given<api.Schedule> = this.#schedules.get(name) ?? { name, uid: randomUUID() };
    for (const masked of updateMask?.paths ?? []) {
      const path = masked.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
      merged = withValue(merged, path, valueAt(schedule, path));
    }
    checkComplete(merged);
    return this.#store(merged);
  }

  #trigger({ name, params, requestId, downstream }: api.TriggerScheduleRequest): api.Run {
    if (downstream) throw needsNode("`downstream`");
    const scheduleUid = this.#get(name).uid;
    const earlier = this.#runs.get(requestId);
    if (earlier) return earlier;
    const key = randomUUID();
    const run = complete("Run", {
      name: `${name}/runs/${this.#runs.size + 1}-manual`, scheduleUid, params,
      state: "DUE", trigger: "MANUAL", nominalTime: new Date(), periodKey: key, idempotencyKey: key,
    }) as api.Run;
    this.#runs.set(requestId || randomUUID(), run);
    return run;
  }

  #holdsBut(name: string, reason: string): api.Pause[] {
    return this.#get(name).status?.holds.filter((hold) => hold.reason !== reason) ?? [];
  }

  #store(schedule: Given<api.Schedule>, holds = schedule.status?.holds ?? []): api.Schedule {
    const state = holds.length > 0 ? "PAUSED" : "ACTIVE";
    const stored = complete("Schedule", { ...schedule, state, pause: holds[0], status: { holds } }) as api.Schedule;
    this.#schedules.set(stored.name, stored);
    return this.#get(stored.name);
  }

  #get(name: string): api.Schedule {
    return complete("Schedule", this.#schedules.get(name) ?? missing(name, "SCHEDULE_NOT_FOUND")) as api.Schedule;
  }
}

/** A copy of a message as its receiver reads it: checked, and with all fields. */
function complete(name: string, message: object): unknown {
  const type = contract.lookupType(`belfry.v1.${name}`);
  return decode(type, encode(type, message));
}

function missing(name: string, reason: string): never {
  throw Object.assign(new NotFound(`there is no ${name}`), { reason });
}

/** It is no BelfryError, so that the code under test does not handle it. */
function needsNode(what: string): Error {
  return new Error(`a FakeClient does not support ${what}: test that against \`belfry dev\``);
}
