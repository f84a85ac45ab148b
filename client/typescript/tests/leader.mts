// A stand-in for a leader, for the replies that a real one cannot be made to give.
import { once } from "node:events";
import { createServer } from "node:http2";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import type { TestContext } from "node:test";
import type * as Codec from "../dist/codec.js";
import type * as api from "../dist/contract.js";
import { HOST, own } from "./surroundings.mjs";

export type Reply = Codec.Given<api.ExecutorReply>;

const { contract, decode, encode } = createRequire(import.meta.url)(own("dist/codec.js")) as typeof Codec;
const [MESSAGE, REPLY] = [contract.lookupType("belfry.v1.ExecutorMessage"), contract.lookupType("belfry.v1.ExecutorReply")];
/** The bytes before a message of gRPC: a flag, and its length. */
const HEAD = 5;

function framed(reply: Reply): Buffer {
  const frame = Buffer.concat([Buffer.alloc(HEAD), encode(REPLY, reply)]);
  frame.writeUInt32BE(frame.length - HEAD, 1);
  return frame;
}

/** Answers the Hello of each stream with the next list of replies, and ends that stream. `hellos` grows with each. */
export async function scriptedLeader(t: TestContext, streams: Reply[][]) {
  const hellos: api.Hello[] = [];
  const server = createServer().on("session", (session) => {
    t.after(() => { session.destroy(); });
    session.on("stream", (stream, headers) => {
      stream.on("error", () => undefined).resume();
      if (!headers[":path"]?.endsWith("/Session")) return;
      stream.once("data", (frame: Buffer) => {
        const { hello } = decode(MESSAGE, frame.subarray(HEAD)) as api.ExecutorMessage;
        const replies = streams[hellos.length] ?? [];
        if (hello) hellos.push(hello);
        stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
        stream.on("wantTrailers", () => { stream.sendTrailers({ "grpc-status": "0" }); });
        stream.end(Buffer.concat(replies.map(framed)));
      });
    });
  });
  await once(server.listen(0, HOST).unref(), "listening");
  return { endpoints: `${HOST}:${(server.address() as AddressInfo).port}`, hellos };
}
