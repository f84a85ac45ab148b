// The link thread of an executor: it dials nodes and keeps the stream alive, whatever the handlers do to the main
// thread (ALIVE-1).
import type { StatusObject } from "@grpc/grpc-js";
import { setTimeout as sleep } from "node:timers/promises";
import { parentPort, workerData } from "node:worker_threads";
import { contract, decode, encode, type Given } from "./codec.js";
import type * as api from "./contract.js";
import { InvalidArgument, OtherCluster, PermissionDenied, Unauthenticated, Unreachable } from "./errors.js";
import { Leases } from "./leases.js";
import { Detour, Lookout, RECENT_MS } from "./lookout.js";
import { type Address, backoff, proofOf } from "./nodes.js";
import { refusalOf } from "./refusal.js";
import { type LinkData, now, type ToLink, type ToMain } from "./threads.js";

/** Times and counts of proto/executors.md. */
const BACKOFF_MAX_MS = 5000;
const SILENT_INTERVALS_MAX = 3;
const COMPLAIN_AGAIN_MS = 60_000;
/** The time for a Welcome, and the time without one before a warning. An election takes about a second. */
const WELCOME_MS = 5000;
/** The time for the answer to a Begin or a completion. After it the next stream asks again. */
const ANSWER_MS = 30_000;
/** The time after the grace period in which code ends and its completion is delivered. */
const LAST_WORDS_MS = 15_000;

const NO_LEADER = "the executor has no leader, so its jobs do not run. It keeps trying. In development, start `belfry dev`";
const TOO_OLD = "the cluster is too old to take schedules from an executor: upgrade it, or declare them with a version";

const { cluster, hello, graceMs } = workerData as LinkData;
const [MESSAGE, REPLY] = [contract.lookupType("belfry.v1.ExecutorMessage"), contract.lookupType("belfry.v1.ExecutorReply")];
const tellMain = (message: ToMain) => { parentPort?.postMessage(message); };
const leases = new Leases(hello, tellMain);
const lookout = new Lookout(cluster);
/** The last Welcome that was accepted. */
let served: api.Welcome | undefined;
/** The last mark of a leader. By it a cluster notices that its data is an older copy. */
let mark: Uint8Array | undefined;
/** The last answer of a leader to the declaration. */
let declared: api.Declared | undefined;
const complainedAt = { warn: -Infinity, error: -Infinity };

function complain(level: "warn" | "error", text: string): void {
  if (performance.now() - complainedAt[level] < COMPLAIN_AGAIN_MS) return;
  complainedAt[level] = performance.now();
  tellMain({ kind: "log", level, text });
}

/** Logs the sentences that the former answer lacked. */
function noteDeclared(answer: api.Declared): void {
  for (const [level, kind] of [["info", "notes"], ["warn", "warnings"]] as const) {
    for (const text of answer[kind]) if (!declared?.[kind].includes(text)) tellMain({ kind: "log", level, text });
  }
  declared = answer;
}

function endIfDrained(): void {
  if (leases.isDraining && leases.table.size === 0) tellMain({ kind: "done" });
}

/** True for a cluster that a restore has replaced (DIAL-6). */
function isReplaced({ originClusterId: origin, restoredUnixMs }: api.Welcome): boolean {
  return !!served && restoredUnixMs < served.restoredUnixMs && ["", served.originClusterId].includes(origin);
}

interface End {
  error: Error;
  retryAfter: number;
  wasWelcomed?: boolean;
}

/** Serves one stream to its end. Returns the cause of the end, and whether a leader had taken the stream. */
async function session(node: Address, since: number, detour?: Detour): Promise<End> {
  const { metadata, keys } = proofOf(cluster);
  const client = await (detour?.connection ?? lookout.connect({ node, since }, keys));
  const call = client.makeBidiStreamRequest(
    "/belfry.v1.ExecutorService/Session",
    (message: Given<api.ExecutorMessage>) => encode(MESSAGE, message),
    (bytes) => decode(REPLY, bytes),
    metadata,
  );
  call.write({ hello: { ...hello, held: leases.held(), mark, hasDeclared: !!declared } });
  return new Promise((resolve) => {
    let [wasWelcomed, isOver, silent] = [false, false, 0];
    /** The times of the KeepAlives without an answer. The leader answers each, in order (ALIVE-2). */
    const unanswered: number[] = [];
    const close = (refusal: End | string) => {
      if (isOver) return;
      isOver = true;
      clearTimeout(timer);
      stopLooking();
      leases.disconnected();
      call.cancel();
      client.close();
      const cause = typeof refusal === "string" ? { error: new Unreachable(`${node.text} ${refusal}`), retryAfter: 0 } : refusal;
      resolve({ ...cause, wasWelcomed });
    };
    let timer = setTimeout(close, WELCOME_MS, "does not answer");
    const leave = (error: Detour) => { close({ error, retryAfter: 0 }); };
    let stopLooking = lookout.begin({ node, client, since }, leave);
    const welcomed = (welcome: api.Welcome) => {
      // SET-2. The cluster would not know that the schedules of this program exist.
      if (hello.declaration && !declared && !welcome.declared) {
        close({ error: new InvalidArgument(TOO_OLD), retryAfter: 0 });
        return;
      }
      if (welcome.declared) noteDeclared(welcome.declared);
      [served, wasWelcomed] = [welcome, true];
      clearTimeout(timer);
      // Silence is counted, not timed: a process that was itself stopped has asked only once.
      timer = setInterval(() => {
        if (++silent > SILENT_INTERVALS_MAX || leases.longestWait() > ANSWER_MS) {
          close("has stopped answering");
        } else {
          if (silent === 1) stopLooking = lookout.begin({ node, client, since: performance.now() - welcome.keepAliveMs }, leave);
          unanswered.push(now());
          call.write({ keepAlive: {} });
        }
      }, welcome.keepAliveMs);
      leases.connected(welcome, (message) => call.write(message));
      tellMain({ kind: "connected", is: !welcome.refusal });
      if (welcome.refusal) complain("error", welcome.refusal);
      else tellMain({ kind: "log", level: "info", text: `connected to ${node.text}` });
    };
    call.on("error", (status: StatusObject) => { close(refusalOf(status)); });
    call.on("end", () => { close("has ended the stream"); });
    call.on("data", (reply: api.ExecutorReply) => {
      silent = 0;
      stopLooking();
      if (isOver) return;
      const isAccepted = wasWelcomed || (!!reply.welcome && !isReplaced(reply.welcome));
      if (isAccepted && (reply.welcome || reply.mark.length > 0)) mark = reply.mark;
      if (reply.keepAlive) leases.renewed(unanswered.shift() ?? 0);
      if (wasWelcomed) leases.heard(reply);
      else if (reply.welcome && !isAccepted) close("belongs to a cluster that a restore has replaced");
      else if (reply.welcome) welcomed(reply.welcome);
      endIfDrained();
    });
  });
}

async function dial(): Promise<void> {
  let [failures, foreign, lostAt] = [0, 0, performance.now()];
  let since = lostAt;
  let detour: Detour | undefined;
  // A service that has started without a cluster is serving by now. An error would end all its replicas at once.
  let hasStartedAlone = false;
  for (let turn = 0; ; turn++) {
    if (detour) turn = cluster.nodes.indexOf(detour.node);
    const node = cluster.nodes[turn % cluster.nodes.length] as Address;
    const { error, retryAfter, wasWelcomed }: End = await session(node, since, detour).catch(
      (error: unknown) => ({ error: error as Error, retryAfter: 0, wasWelcomed: false }),
    );
    if (wasWelcomed) {
      [failures, lostAt] = [0, performance.now()];
      since = lostAt - RECENT_MS;
      tellMain({ kind: "connected", is: false });
    }
    detour = error instanceof Detour ? error : undefined;
    // One election moves an executor once.
    if (detour) since = performance.now();
    foreign = error instanceof OtherCluster ? foreign + 1 : 0;
    const isRefused = [InvalidArgument, PermissionDenied, Unauthenticated].some((kind) => error instanceof kind);
    if (isRefused || foreign >= cluster.nodes.length) {
      if (!served && (!hasStartedAlone || error.message === TOO_OLD)) {
        tellMain({ kind: "done", error: { name: error.name, message: error.message } });
        return;
      }
      complain("error", `the executor is refused, and keeps trying: ${error.message}`);
    } else if (performance.now() - lostAt > WELCOME_MS) {
      hasStartedAlone = !!hello.declaration;
      complain("warn", `${NO_LEADER}. Cause: ${error.message}`);
    }
    await sleep(Math.max(retryAfter, backoff(++failures, cluster.nodes.length, BACKOFF_MAX_MS)));
  }
}

function giveUp(): void {
  const runs = [...leases.table.values()].map(({ grant }) => grant.run);
  const message = `${runs.length} runs were not reported, and may become UNKNOWN: ${runs.slice(0, 10).join(", ")}`;
  tellMain({ kind: "done", error: { name: "OutcomeUnknown", message } });
}

parentPort?.on("message", (message: ToLink) => {
  if (message.kind !== "stop") {
    leases.reported(message);
    return;
  }
  leases.drain();
  endIfDrained();
  setTimeout(() => {
    leases.endAll();
    setTimeout(giveUp, LAST_WORDS_MS);
  }, Math.min(graceMs, 2 ** 31 - 1));
});

void dial();
