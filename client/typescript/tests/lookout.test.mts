import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerHttp2Stream } from "node:http2";
import { type AddressInfo, connect } from "node:net";
import { test, type TestContext } from "node:test";
import { Worker } from "node:worker_threads";
import { Client } from "belfry-sdk";
import { HOST, until } from "./surroundings.mjs";

const GRPC = { "content-type": "application/grpc" };

/** An address whose first connection is silent. `answer` gets the calls of the others, which count from 1. */
async function silentAtFirst(t: TestContext, answer?: (stream: ServerHttp2Stream, path: string, dial: number) => void) {
  let dials = 0;
  const server = createServer().on("session", (session) => {
    const dial = dials++;
    t.after(() => { session.destroy(); });
    session.on("stream", (stream, headers) => {
      stream.on("error", () => undefined).resume();
      if (dial > 0 && !stream.closed) answer?.(stream, headers[":path"] ?? "", dial);
    });
  });
  await once(server.listen(0, HOST).unref(), "listening");
  return `${HOST}:${(server.address() as AddressInfo).port}`;
}

test("a search goes on after three dials that found no node", async (t) => {
  const endpoints = await silentAtFirst(t, (stream, path, dial) => {
    if (dial <= 3) return;
    if (path.endsWith("Health/Watch")) {
      stream.respond({ ...GRPC, "belfry-leader-age-ms": "0" });
      stream.write(Buffer.from([0, 0, 0, 0, 2, 8, 1]));
    } else {
      stream.respond({ ...GRPC, "grpc-status": "5", "grpc-message": "moved" }, { endStream: true });
    }
  });
  await assert.rejects(new Client({ endpoints, timeout: "120s" }).call("GetClusterStatus", {}), /moved/);
});

test("a search at a host that is gone does not keep the process alive", async (t) => {
  // A listener whose backlog is full answers no dial.
  const listener = new Worker(`
    const server = require("node:net").createServer().listen({ host: "${HOST}", port: 0, backlog: 1 }, () => {
      require("node:worker_threads").parentPort.postMessage(server.address().port);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    });`, { eval: true });
  t.after(() => listener.terminate());
  const [port] = (await once(listener, "message")) as [number];
  for (let queued = 0; queued < 2; queued++) await once(connect(port, HOST).unref().on("error", () => undefined), "connect");
  const client = new Client({ endpoints: `${await silentAtFirst(t)},${HOST}:${port}`, timeout: "1s" });
  await assert.rejects(client.call("GetClusterStatus", {}));
  await until("no dial is under way", () => !process.getActiveResourcesInfo().includes("ConnectWrap"));
});
