import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createSecureServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { inspect } from "node:util";
import { Client, Executor, OtherCluster, PermissionDenied, schedule, Unauthenticated, Unreachable } from "belfry-sdk";
import { BELFRY, Cluster, exec, folder, QUIET, serve, until } from "./surroundings.mjs";

const cluster = await Cluster.start(1, { hasKey: true });
const { endpoints } = cluster;
const editor = await cluster.token("shop", "--edit", "default");
const runner = await cluster.token("runs", "--execute", "default");
const authority = (await exec(BELFRY, ["key", "ca", join(cluster.folder, "cluster.key")])).stdout;
const foreign = editor.trim().replace(/.{26}$/, "0".repeat(26));

function executorWith(token: string): Executor {
  const executor = new Executor({ endpoints, token, logger: QUIET });
  executor.handler("work", (run) => { run.write("done"); });
  return executor;
}

test("tokens allow what their accounts may do, and a token file may be replaced", async (t) => {
  const tokenFile = join(folder, "token");
  writeFileSync(tokenFile, runner);
  const client = new Client({ endpoints, tokenFile });
  await assert.rejects(client.ensure("work", { handler: "work" }), PermissionDenied);
  writeFileSync(tokenFile, editor);
  await client.ensure("work", { handler: "work" });
  serve(t, executorWith(runner));
  assert.equal((await client.trigger("work").wait()).output, "done");
});

test("an executor that is refused at its start ends with the cause", async () => {
  await assert.rejects(executorWith(editor).run(), PermissionDenied);
  await assert.rejects(executorWith(foreign).run(), OtherCluster);
  await assert.rejects(executorWith(runner.replace(/_.{26}_/, `_${"0".repeat(26)}_`)).run(), Unauthenticated);
});

test("an executor that declares needs the right to edit, too", async (t) => {
  const declaring = (token: string) => {
    const executor = executorWith(token);
    executor.declare("shop", [schedule("declared", { byHand: true, handler: "work" })]);
    return executor;
  };
  await assert.rejects(declaring(runner).run(), PermissionDenied);
  const token = await cluster.token("service", "--edit", "default", "--execute", "default");
  serve(t, declaring(token));
  const client = new Client({ endpoints, token });
  await until("the schedule is there", () => client.findSchedule("declared"));
  assert.equal((await client.trigger("declared").wait({ timeout: "1m" })).output, "done");
});

test("wrong credentials are named", async () => {
  await assert.rejects(new Client({ endpoints, token: foreign }).findSchedule("work"), OtherCluster);
  await assert.rejects(new Client({ endpoints, timeout: "5s" }).findSchedule("work"), /token/);
  assert.throws(() => new Client({ endpoints, token: editor.slice(1) }), /no valid token/);
  assert.throws(() => new Client({ endpoints, tokenFile: join(folder, "none") }), /tokenFile: cannot be read/);
  assert.throws(() => new Client({ endpoints: "http://node.invalid:7400", token: editor }), /another host unencrypted/);
});

test("a token is printed neither with its client or executor, nor as the name of a file", () => {
  const token = editor.trim();
  assert.ok(!inspect([new Client({ endpoints, token }), executorWith(token)], { depth: null }).includes(token));
  for (const tokenFile of [token, "eyJhbGciOiJub25lIn0.e30.c2ln"]) {
    const message = "tokenFile: must be the name of a file, but is a token: use `token` or BELFRY_TOKEN";
    assert.throws(() => new Client({ endpoints, tokenFile }), { message });
  }
});

test("a JSON Web Token goes to the cluster that `ca` names", async () => {
  const [token, file] = ["e30.e30.c2ln", join(folder, "ca.pem")];
  writeFileSync(file, authority);
  assert.throws(() => new Client({ endpoints, token }), /BELFRY_CA/);
  for (const ca of [file, editor.trim().slice(-26)]) {
    await assert.rejects(new Client({ endpoints, token, ca }).findSchedule("work"), Unauthenticated);
  }
});

test("a server that only shows the public certificate of the cluster gets no token", async (t) => {
  // Its own certificate names that of the cluster as its issuer, and another key has signed it.
  writeFileSync(join(folder, "real.pem"), authority);
  const openssl = (line: string) => exec("openssl", line.split(" "), { cwd: folder });
  for (const key of ["false", "leaf"]) await openssl(`ecparam -name prime256v1 -genkey -out ${key}.key`);
  await openssl("x509 -in real.pem -signkey false.key -clrext -out false.pem");
  await openssl("req -new -key leaf.key -subj /CN=node -out leaf.csr");
  await openssl("x509 -req -in leaf.csr -CA false.pem -CAkey false.key -set_serial 1 -out leaf.pem");
  const [key, leaf] = ["leaf.key", "leaf.pem"].map((file) => readFileSync(join(folder, file), "utf8"));
  let calls = 0;
  const server = createSecureServer({ key, cert: `${leaf ?? ""}${authority}` }, () => calls++).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const client = new Client({ endpoints: `127.0.0.1:${(server.address() as AddressInfo).port}`, token: editor, timeout: "1s" });
  // Not OtherCluster: the fingerprint fits, and the signature does not.
  await assert.rejects(client.findSchedule("work"), Unreachable);
  assert.equal(calls, 0);
});
